//! `quorate down`: deletes the persistent cluster.

use std::io::Write;
use std::process::ExitCode;

use quorate_model::output;
use quorate_runner::cluster::persistent::PersistentCluster;

use crate::Exit;

/// Delete the persistent cluster
///
/// Deletes the machines and volumes created by `quorate up`. Reports and logs are kept.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {}

pub(crate) async fn run() -> Exit {
    match PersistentCluster::find()? {
        Some(persistent) => {
            persistent.hold(print_message).await?.remove().await?;
            print_message("deleted the persistent cluster");
        }
        None => {
            PersistentCluster::check_ledgers()?;
            print_message("no persistent cluster to delete");
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn print_message(line: &str) {
    let _ = writeln!(output::stderr(), "{line}");
}
