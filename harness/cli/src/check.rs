//! `quorate check`: predicts what breaks if a machine fails or reboots.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use quorate_model::problem::Problem;
use quorate_model::secret;
use quorate_model::snapshot::Snapshot;
use quorate_reports::forecast::CheckReport;
use quorate_runner::check::{self, Credentials};
use quorate_syntax::{Scope, cluster_file, finish};

use crate::{Exit, print_problems, print_text};

/// Predict what breaks if a machine fails or reboots, without changing anything
///
/// Reads the cluster of your kubeconfig through the API. With a cluster file, or on the cluster of
/// `quorate up`, it also reads the machines over ssh. It reads no Secrets.
///
/// If you may create pods, it also sends a server-side dry run for each Deployment and StatefulSet.
/// A dry run calls admission webhooks, but stores nothing. examples/check/role.yaml has a read-only
/// ClusterRole.
#[derive(Debug, clap::Args)]
#[command(after_long_help = "\
Examples:
  quorate check                          # the current context, through the API only
  quorate check --cluster cluster.yaml   # also the machines, over ssh
  quorate check --format json --fail-on warning

Exit codes:
  0  no finding reaches the severity of --fail-on
  1  a finding reaches it
  2  the input is invalid, or the pods could not be read")]
pub(crate) struct Args {
    /// Use this kubeconfig [default: as kubectl, or as in the cluster file]
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Use this context of the kubeconfig
    #[arg(long, value_name = "NAME")]
    context: Option<String>,
    /// Also inspect the machines in this cluster file, which `quorate attach` creates
    #[arg(long, value_name = "FILE")]
    cluster: Option<PathBuf>,
    /// Print the report in this format
    #[arg(long, value_enum, default_value_t)]
    format: Format,
    /// List all findings and machines, even if many are similar
    #[arg(long)]
    all: bool,
    /// Exit with 1 if a finding has at least this severity
    #[arg(long, value_enum, default_value_t, value_name = "SEVERITY")]
    fail_on: Threshold,
    /// Also save the data that was read, for example for a bug report
    #[arg(long, value_name = "FILE")]
    save: Option<PathBuf>,
    /// Evaluate the data from an earlier --save instead of a live cluster
    #[arg(long, value_name = "FILE", conflicts_with_all = ["kubeconfig", "context", "cluster", "save"])]
    load: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, Default, clap::ValueEnum)]
enum Format {
    /// For terminals
    #[default]
    Text,
    /// For programs; `quorate setup schema check` describes it
    Json,
}

#[derive(Debug, Clone, Copy, Default, clap::ValueEnum)]
enum Threshold {
    #[default]
    Critical,
    Warning,
    Never,
}

pub(crate) async fn run(args: Args) -> Exit {
    let snapshot = match &args.load {
        Some(file) => load(file)?,
        None => Box::pin(inspect(&args)).await?,
    };
    if let Some(file) = &args.save {
        let json = serde_json::to_string(&snapshot)? + "\n";
        std::fs::write(file, secret::mask_output(&json))
            .map_err(|error| format!("cannot write {}: {error}", file.display()))?;
    }
    let report = CheckReport::of(&snapshot);
    let printed = print_text(&match args.format {
        Format::Text => report.text(args.all),
        Format::Json => serde_json::to_string_pretty(&report)? + "\n",
    });
    let failing = match args.fail_on {
        Threshold::Critical => report.critical(),
        Threshold::Warning => report.critical() + report.warnings(),
        Threshold::Never => 0,
    };
    if failing > 0 {
        Ok(ExitCode::from(1))
    } else if snapshot.pods.is_empty() {
        // Exit code 0 would let a CI job succeed with expired credentials.
        let fix = "see \"Not checked\" in the report; examples/check/role.yaml has the required permissions";
        Err(Problem::new(
            "the check is incomplete, because no pods could be read",
            fix,
        )
        .into())
    } else {
        printed
    }
}

async fn inspect(args: &Args) -> Result<Snapshot, Box<dyn Error>> {
    let credentials = Credentials {
        kubeconfig: args.kubeconfig.clone(),
        context: args.context.clone(),
    };
    let snapshot = match &args.cluster {
        Some(file) => {
            let (cluster, warnings) = finish(|problems| {
                cluster_file::decode_file(file, &mut Scope::default(), problems)
            })?;
            print_problems(&warnings);
            check::with_cluster_file(&cluster, &credentials).await
        }
        None => check::with_kubeconfig(&credentials).await,
    };
    snapshot.map_err(|error| error as Box<dyn Error>)
}

fn load(file: &Path) -> Result<Snapshot, Problem> {
    let problem = |error: &dyn Error| {
        Problem::new(
            format!("cannot load {}: {error}", file.display()),
            "name a file that `quorate check --save FILE` has written",
        )
    };
    let json = std::fs::read(file).map_err(|error| problem(&error))?;
    serde_json::from_slice(&json).map_err(|error| problem(&error))
}
