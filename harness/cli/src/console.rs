//! `quorate console`: runs scenario steps interactively.

use std::path::PathBuf;

use quorate_runner::Ending;

use crate::cluster::{CLUSTER, ClusterArgs};
use crate::{Exit, driver};

/// Run steps interactively and save them as a scenario
///
/// Uses the persistent cluster from `quorate up` if there is one. Otherwise, builds a temporary
/// cluster and deletes it on exit. When you quit, Quorate reverts all faults and writes a report.
#[derive(Debug, clap::Args)]
#[command(after_long_help = "\
Examples:
  quorate console                          # then type `kill: etcd-leader`, or `help`
  quorate console shop.yaml                # use a scenario's workload and clients
  quorate console --cluster cluster.yaml   # use an existing cluster
  quorate console < steps.txt              # read one step per line from a file

Exit codes are the same as for `quorate run`.")]
pub(crate) struct Args {
    /// Use the existing cluster described by this file (see `quorate attach`)
    #[arg(long, value_name = "FILE", conflicts_with = "set", help_heading = CLUSTER)]
    cluster: Option<PathBuf>,
    #[command(flatten)]
    target: ClusterArgs,
}

pub(crate) async fn run(args: Args) -> Exit {
    let (scenario, options) = args.target.load("console", args.cluster, Ending::Remove)?;
    driver::run_once(scenario, options).await
}
