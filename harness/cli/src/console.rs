//! `quorate console`: takes the steps that a person types.

use std::path::PathBuf;

use quorate_runner::Ending;

use crate::cluster::{CLUSTER, Subject};
use crate::{Exit, driver};

/// Type steps, watch the cluster, and save them as a scenario
///
/// The console uses the cluster of `quorate up`. Without one, it builds a cluster and removes it at the
/// end. When you quit, it ends all faults and writes a report.
#[derive(Debug, clap::Args)]
#[command(after_long_help = "\
Examples:
  quorate console                          # then type `kill: etcd-leader`, or `help`
  quorate console shop.yaml                # with the workload and the clients of your scenario
  quorate console --cluster cluster.yaml   # on your own cluster
  quorate console < steps.txt              # one step in each line

The exit codes are those of `quorate run`.")]
pub(crate) struct Args {
    /// Use your own cluster, described in this file (see `quorate attach`)
    #[arg(long, value_name = "FILE", conflicts_with = "set", help_heading = CLUSTER)]
    cluster: Option<PathBuf>,
    #[command(flatten)]
    subject: Subject,
}

pub(crate) async fn run(args: Args) -> Exit {
    let (scenario, options) = args.subject.load("console", args.cluster, Ending::Remove)?;
    driver::run_once(scenario, options).await
}
