//! `quorate down`: removes the cluster of `quorate up`.

use std::io::Write;
use std::process::ExitCode;

use quorate_model::output;
use quorate_runner::cluster::persistent::PersistentCluster;

use crate::Exit;

/// Remove the cluster of `up`
///
/// Its volumes go with it. Reports and logs stay.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {}

pub(crate) async fn run() -> Exit {
    match PersistentCluster::find()? {
        Some(persistent) => {
            persistent.hold(print_message).await?.remove().await?;
            print_message("the cluster is removed");
        }
        None => {
            PersistentCluster::check_ledgers()?;
            print_message("no cluster is up");
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn print_message(line: &str) {
    let _ = writeln!(output::stderr(), "{line}");
}
