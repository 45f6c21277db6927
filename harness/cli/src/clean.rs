//! `quorate clean`: reverts faults and removes machines left behind by earlier runs.

use std::io::Write;
use std::process::ExitCode;

use quorate_model::output;
use quorate_model::problem::Problem;
use quorate_providers::machine::remove_unused_masters;
use quorate_runner::cluster::persistent::PersistentCluster;
use quorate_runner::cluster::remove_orphan;
use quorate_state::{Ownership, RunDirectory, StoreError};

use crate::{Exit, fail};

/// Revert faults and remove machines left behind by earlier runs
///
/// By default, only cleans up after runs that were killed. Reports and logs are kept. Unless you
/// name runs, this also removes the unused master VMs that VirtualBox has for Quorate's boxes.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Full IDs of the runs to clean up. Clusters that they created are removed too, even if
    /// persistent or kept for reuse
    #[arg(value_name = "RUN")]
    runs: Vec<String>,
    /// Also remove the persistent cluster and clusters that tests kept for reuse
    #[arg(long, conflicts_with = "runs")]
    all: bool,
}

/// Cleans up the selected runs. An error in one run sets the exit code but does not stop the
/// others.
pub(crate) async fn run(args: Args) -> Exit {
    let directories = RunDirectory::all()?;
    if let Some(unknown) = args
        .runs
        .iter()
        .find(|run| !directories.iter().any(|directory| directory.run() == *run))
    {
        let fix = "run `quorate runs --machines` to list the runs that have resources to clean up";
        return Err(Problem::new(format!("no run `{unknown}`"), fix).into());
    }
    let mut out = output::stdout();
    let mut code = ExitCode::SUCCESS;
    let mut is_clean = true;
    for directory in &directories {
        match remove_machines(&args, directory, &mut out).await {
            Ok(removed) => is_clean &= !removed,
            Err(error) => (is_clean, code) = (false, fail(error)),
        }
    }
    if let Some(persistent) = PersistentCluster::find()?
        && args.runs.is_empty()
    {
        match persistent.clean_up().await {
            Ok(notes) => notes.iter().for_each(|note| _ = writeln!(out, "{note}")),
            Err(error) => code = fail(error.to_string()),
        }
    }
    if args.runs.is_empty() {
        match remove_unused_masters().await {
            Ok(masters) => {
                is_clean &= masters.is_empty();
                for master in masters {
                    match master {
                        Ok(vm) => _ = writeln!(out, "removed the unused master VM {vm}"),
                        Err(error) => code = fail(error.to_string()),
                    }
                }
            }
            Err(error) if args.all => (is_clean, code) = (false, fail(error.to_string())),
            // A broken VirtualBox must not stop the nightly job of another provider.
            Err(error) => output::say(format!("warning: cannot look for master VMs: {error}")),
        }
    }
    if is_clean {
        let _ = writeln!(out, "no machines to remove");
    }
    Ok(code)
}

/// Cleans up a run if it has resources and `args` selects it. Returns `true` if it was cleaned up.
async fn remove_machines(
    args: &Args,
    directory: &RunDirectory,
    out: &mut impl Write,
) -> Result<bool, StoreError> {
    let named = args.runs.iter().any(|run| run == directory.run());
    if !named && !args.runs.is_empty() {
        return Ok(false);
    }
    let remove = match directory.ownership()? {
        Ownership::Nothing => false,
        Ownership::Orphaned => true,
        Ownership::Up | Ownership::Left => named || args.all,
        // Removing an active run fails below, with an error that explains why.
        Ownership::Alive => named,
    };
    if remove {
        let _ = writeln!(out, "cleaning up after run {}", directory.run());
        for note in remove_orphan(directory).await? {
            let _ = writeln!(out, "  {note}");
        }
    }
    Ok(remove)
}
