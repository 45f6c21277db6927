//! `quorate check`: predicts the impact of a machine failure or reboot on a live cluster.

pub(crate) mod connect;
mod load;
mod simulation;

use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use quorate_model::gap::{self, Accepted, Gap};
use quorate_model::problem::Problem;
use quorate_model::record::Recorder;
use quorate_model::snapshot::Snapshot;
use quorate_model::{UserKubeconfig, output, secret, stored};
use quorate_providers::artifact::SoftwareRequest;
use quorate_remote::process::Signals;
use quorate_reports::forecast::{CheckReport, Filter};
use quorate_reports::report::terminal::{Mode, Terminal};
use quorate_syntax::{Scope, cluster_file, did_you_mean, finish};
use tokio_util::sync::CancellationToken;

use self::load::{Loaded, load, refuse_overwrite};
use self::simulation::simulate;
use crate::accept::AcceptArgs;
use crate::software::SoftwareArgs;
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
  quorate check --load dump.json         # read the output of `kubectl get` instead
  quorate check --simulate               # ask the real scheduler whether pods fit
  quorate check --namespace shop --accept accepted.yaml --fail-on warning

Exit codes:
  0  no findings at or above the --fail-on severity
  1  at least one finding at or above the --fail-on severity
  2  invalid input, or a part of the cluster could not be checked")]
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
    /// Ask a private copy of kube-scheduler which pods would stay Pending or be preempted
    #[arg(long)]
    simulate: bool,
    /// Report only the workloads and sites in these namespaces
    #[arg(long, short, value_name = "NAME,…", value_delimiter = ',')]
    namespace: Vec<String>,
    #[command(flatten)]
    accept: AcceptArgs,
    /// Output format
    #[arg(long, value_enum, default_value_t)]
    format: Format,
    /// List every finding with its ID, instead of only the worst
    #[arg(long)]
    all: bool,
    /// Minimum severity that causes exit code 1
    #[arg(long, value_enum, default_value_t, value_name = "SEVERITY")]
    fail_on: Threshold,
    /// Save the collected cluster snapshot to a file, for example for a bug report
    #[arg(long, value_name = "FILE")]
    save: Option<PathBuf>,
    /// Evaluate a snapshot from --save, or the output of `kubectl get`: a file, a directory, or `-`
    #[arg(long, value_name = "FILE", conflicts_with_all = ["kubeconfig", "context", "cluster"])]
    load: Option<PathBuf>,
    #[command(flatten, next_help_heading = "Options for --simulate")]
    software: SoftwareArgs,
}

#[derive(Debug, Clone, Copy, Default, clap::ValueEnum)]
enum Format {
    /// Human-readable text
    #[default]
    Text,
    /// JSON (see `quorate setup schema check`)
    Json,
    /// A web page with a matrix of failures against sites
    Html,
}

#[derive(Debug, Clone, Copy, Default, clap::ValueEnum)]
enum Threshold {
    #[default]
    Critical,
    Warning,
    Never,
}

pub(crate) async fn run(args: Args) -> Exit {
    if let (Some(input), Some(output)) = (&args.load, &args.save) {
        refuse_overwrite(input, output)?;
    }
    let filter = Filter {
        namespaces: args.namespace.clone(),
        accepted: args.accept.read()?,
    };
    let snapshot = Box::pin(inspect(&args)).await?;
    require_namespaces(&filter.namespaces, &snapshot)?;
    let report = CheckReport::of(&snapshot, &filter);
    // Saving and printing can each fail without preventing the other.
    let file = args.save.as_deref();
    let saved = file.map(|file| save(&snapshot, file, &filter.accepted));
    match args.format {
        Format::Text => _ = print_text(&report.text(args.all))?,
        Format::Json => _ = print_text(&(serde_json::to_string_pretty(&report)? + "\n"))?,
        Format::Html => output::print_markup(&report.html()?)?,
    }
    saved.transpose()?;

    if let Some(message) = gap::explain(report.gaps()) {
        return Err(message.into());
    }
    // With nothing left to check, no waiver can make the result a pass.
    if snapshot.pods.is_empty() {
        let fix = "use credentials or a dump that cover the pods of all namespaces";
        return Err(Problem::new("no pods were read, so no workload was checked", fix).into());
    }
    let failing = match args.fail_on {
        Threshold::Critical => report.critical(),
        Threshold::Warning => report.critical() + report.warnings(),
        Threshold::Never => 0,
    };
    Ok(ExitCode::from(u8::from(failing > 0)))
}

/// Saves a snapshot, unless it is incomplete and would replace an earlier one.
fn save(snapshot: &Snapshot, file: &Path, accepted: &Accepted) -> Result<(), Box<dyn Error>> {
    let is_open = |gap: &Gap| accepted.reason(&gap.id).is_none();
    let is_incomplete = snapshot.pods.is_empty() || snapshot.gaps.iter().any(is_open);
    if is_incomplete
        && file
            .metadata()
            .is_ok_and(|file| file.is_file() && file.len() > 0)
    {
        output::say(format!(
            "kept {}, because the new snapshot is incomplete",
            file.display()
        ));
        return Ok(());
    }
    let json = secret::mask_output(&stored::encode(snapshot)?);
    stored::replace(file, json)
        .map_err(|error| format!("cannot write {}: {error}", file.display()).into())
}

async fn inspect(args: &Args) -> Result<Snapshot, Box<dyn Error>> {
    let credentials = UserKubeconfig {
        path: args.kubeconfig.clone(),
        context: args.context.clone(),
    };
    let software = SoftwareRequest {
        version: args.software.kubernetes_version.clone(),
        sources: args.software.sources()?,
        ..SoftwareRequest::default()
    };
    let read = match (args.load.as_deref().map(load).transpose()?, &args.cluster) {
        (Some(Loaded::Snapshot(_)), _) if args.simulate => {
            return Err(Problem::new(
                "a saved snapshot lacks the objects that `--simulate` needs",
                "pass `--simulate` together with `--save`",
            )
            .into());
        }
        (Some(Loaded::Snapshot(snapshot)), _) => return Ok(*snapshot),
        (Some(Loaded::Dump(dump)), _) => Ok(connect::with_dump(*dump).await),
        (None, Some(file)) => {
            let (cluster, warnings) = finish(|problems| {
                cluster_file::decode_file(file, &mut Scope::default(), problems)
            })?;
            print_problems(&warnings);
            connect::with_cluster_file(&cluster, &credentials).await
        }
        (None, None) => connect::with_kubeconfig(&credentials).await,
    };
    let (mut snapshot, objects) = read.map_err(|error| error as Box<dyn Error>)?;
    if args.simulate && !snapshot.pods.is_empty() {
        let recorder = Recorder::unwritten();
        Terminal::new(Mode::Normal).follow(&recorder);
        let cancel = CancellationToken::new();
        let mut signals = Signals::listen()?;
        let interrupt = cancel.clone();
        tokio::spawn(async move {
            signals.next().await;
            interrupt.cancel();
        });
        let results = simulate(&snapshot, &objects, &software, &recorder, &cancel).await;
        snapshot.simulated = results.map_err(|error| error as Box<dyn Error>)?;
    }
    Ok(snapshot)
}

/// Rejects a namespace without workloads, because a misspelled name would pass every check.
fn require_namespaces(names: &[String], snapshot: &Snapshot) -> Result<(), Problem> {
    let owners = snapshot.pods.iter().flat_map(|pod| &pod.owner);
    let known = owners.map(|owner| owner.namespace.as_str());
    for name in names {
        if !snapshot.pods.is_empty() && !known.clone().any(|other| other == name) {
            let fix = did_you_mean(name, known).unwrap_or_else(|| "check the name".to_owned());
            return Err(Problem::new(
                format!("namespace {name} has no workloads"),
                fix,
            ));
        }
    }
    Ok(())
}
