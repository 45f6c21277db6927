//! `quorate check`: predicts the impact of a machine failure or reboot on a live cluster.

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

/// Predict what breaks if a machine fails or reboots (read-only)
///
/// Inspects the cluster in your current kubeconfig context through the Kubernetes API. With
/// --cluster, or on a cluster created by `quorate up`, it also inspects the machines over SSH.
/// Secrets are never read.
///
/// If you have permission to create pods, Quorate also submits a server-side dry run of one pod per
/// Deployment and StatefulSet. Dry runs call admission webhooks but persist nothing. For a
/// read-only ClusterRole, see examples/check/role.yaml.
#[derive(Debug, clap::Args)]
#[command(after_long_help = "\
Examples:
  quorate check                          # inspect the current context through the API
  quorate check --cluster cluster.yaml   # also inspect the machines over SSH
  quorate check --format json --fail-on warning

Exit codes:
  0  no findings at or above the --fail-on severity
  1  at least one finding at or above the --fail-on severity
  2  invalid input, or pods could not be listed")]
pub(crate) struct Args {
    /// Path to a kubeconfig [default: from the cluster file, or the same as kubectl]
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Kubeconfig context to use
    #[arg(long, value_name = "NAME")]
    context: Option<String>,
    /// Also inspect the machines listed in this cluster file (see `quorate attach`)
    #[arg(long, value_name = "FILE")]
    cluster: Option<PathBuf>,
    /// Output format
    #[arg(long, value_enum, default_value_t)]
    format: Format,
    /// List every finding and machine instead of abbreviating long lists
    #[arg(long)]
    all: bool,
    /// Minimum severity that causes exit code 1
    #[arg(long, value_enum, default_value_t, value_name = "SEVERITY")]
    fail_on: Threshold,
    /// Save the collected cluster snapshot to a file, for example for a bug report
    #[arg(long, value_name = "FILE")]
    save: Option<PathBuf>,
    /// Evaluate a snapshot from --save instead of a live cluster
    #[arg(long, value_name = "FILE", conflicts_with_all = ["kubeconfig", "context", "cluster", "save"])]
    load: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, Default, clap::ValueEnum)]
enum Format {
    /// Human-readable text
    #[default]
    Text,
    /// JSON (see `quorate setup schema check`)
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
        // Listing pods failed, for example because credentials expired. CI must not pass.
        let fix = "see \"Not checked\" in the report; examples/check/role.yaml has the required \
                   permissions";
        Err(Problem::new(
            "the check is incomplete, because no pods could be listed",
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
            "pass a file created by `quorate check --save FILE`",
        )
    };
    let json = std::fs::read(file).map_err(|error| problem(&error))?;
    serde_json::from_slice(&json).map_err(|error| problem(&error))
}
