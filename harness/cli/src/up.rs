//! `quorate up`: builds a cluster that stays.

use std::fs::{DirBuilder, File};
use std::io::Write;
use std::os::unix::fs::DirBuilderExt;
use std::process::ExitCode;

use quorate_model::problem::Problem;
use quorate_model::{output, paths};
use quorate_runner::Ending;
use quorate_runner::cluster::persistent::PersistentCluster;

use crate::cluster::Subject;
use crate::{Exit, driver, print_text};

/// Build a cluster that stays
///
/// Runs, Rust tests and the console use this cluster if they need the same one. After you have
/// changed its workload, if the cluster is unhealthy, or if this host has rebooted, run `quorate down`
/// first. Rebuilt images need no new cluster.
#[derive(Debug, clap::Args)]
#[command(after_long_help = "\
Examples:
  quorate up                     # three masters behind a load balancer
  quorate up stacked-3-workers   # with two workers
  quorate up shop.yaml           # the cluster of your scenario, with its workload
  eval \"$(quorate up)\"           # also point kubectl, Helm and k9s at it, in this shell")]
pub(crate) struct Args {
    #[command(flatten)]
    subject: Subject,
}

pub(crate) async fn run(args: Args) -> Exit {
    let (scenario, options) = args.subject.load("up", None, Ending::Persist)?;
    if scenario.upgrades() {
        let fix = "use `quorate console` with this scenario, or name its topology";
        return Err(Problem::new("an upgrade needs a new cluster each time", fix).into());
    }
    let _only_one = lock()?;
    if PersistentCluster::find()?.is_some_and(|it| it.record().is_none()) {
        return Err(Problem::new(
            "machines are up, but Quorate cannot use their cluster",
            "run `quorate down` first",
        )
        .into());
    }
    let code = driver::run_once(scenario.into_cluster(), options).await?;
    let mut out = output::stderr();
    match PersistentCluster::find()?.map(|it| it.record()) {
        Some(Some(record)) => {
            writeln!(
                out,
                "\nThe cluster stays until `quorate down`. To break it, run `quorate console`.\nFor kubectl, Helm and k9s:"
            )?;
            let exports = record.exports.join(";\n") + "\n";
            if code == ExitCode::SUCCESS {
                print_text(&exports)?;
            } else {
                // On the standard output, they would let an `eval` succeed.
                write!(out, "{exports}")?;
            }
        }
        Some(None) => writeln!(
            out,
            "\nThe machines stay until `quorate down`. To look at one, run `quorate ssh MACHINE`."
        )?,
        None => {}
    }
    Ok(code)
}

/// Keeps a second `quorate up` from building a second cluster.
fn lock() -> Result<File, Box<dyn std::error::Error>> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(paths::state())?;
    let file = File::options()
        .create(true)
        .append(true)
        .open(paths::state().join("up.lock"))?;
    file.try_lock().map_err(|_| {
        Problem::new(
            "another `quorate up` is in progress",
            "wait until it has ended",
        )
    })?;
    Ok(file)
}
