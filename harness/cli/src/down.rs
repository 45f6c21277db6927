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
            persistent.hold(say).await?.remove().await?;
            say("the cluster is removed");
        }
        None => {
            PersistentCluster::check_ledgers()?;
            say("no cluster is up");
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn say(line: &str) {
    let _ = writeln!(output::stderr(), "{line}");
}
