//! `quorate setup fetch`: downloads software and builds node images or boxes ahead of a run.

use std::error::Error;
use std::path::PathBuf;
use std::process::ExitCode;

use quorate_builder::recipe::Recipe;
use quorate_builder::topology::LoadOptions;
use quorate_engine::plan;
use quorate_engine::scenario::ShippedScenario;
use quorate_model::KubernetesVersion;
use quorate_model::event::{Phase, Verdict};
use quorate_model::problem::Problem;
use quorate_providers::artifact;
use quorate_providers::artifact::{
    ArtifactError, Binaries, Calico, ImageFormat, NodeImage, SoftwareRequest,
};
use quorate_providers::machine::site::VmBox;
use quorate_providers::machine::{providers, vagrant};
use quorate_reports::report::terminal::Mode;
use quorate_runner::cluster::software;

use crate::boxes::Builder;
use crate::software::SoftwareArgs;
use crate::{Exit, fail};

/// Download software and build node images in advance
///
/// Later runs can then work offline. An interrupted fetch resumes where it stopped.
///
/// Building a Vagrant box requires root, so sudo may prompt for your password. Once the box exists,
/// runs on virtual machines do not need root. Before you enable a nightly run, fetch with --suite
/// and the same provider and Kubernetes version.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Names or paths of the scenarios to fetch for [default: the default cluster]
    #[arg(value_name = "SCENARIO", conflicts_with = "suite")]
    scenarios: Vec<PathBuf>,
    /// Fetch for every scenario in `quorate run --suite`
    #[arg(long)]
    suite: bool,
    /// Name or path of a topology to use instead of each scenario's
    #[arg(long, value_name = "TOPOLOGY")]
    topology: Option<PathBuf>,
    /// Provider to fetch for: docker, libvirt or virtualbox
    ///
    /// Defaults to the provider that `quorate setup` prepared, or else docker.
    #[arg(long, env = "QUORATE_PROVIDER", value_name = "NAME")]
    provider: Option<String>,
    /// Download this Vagrant box instead of building one
    #[arg(
        long = "box",
        env = "QUORATE_BOX",
        value_name = "BOX",
        hide_short_help = true
    )]
    vm_box: Option<String>,
    #[command(flatten, next_help_heading = "Software")]
    software: SoftwareArgs,
    /// Also fetch this Kubernetes version, for `quorate run upgrade --from VERSION`
    #[arg(long, value_name = "VERSION")]
    from: Option<KubernetesVersion>,
}

pub(crate) async fn run(args: Args) -> Exit {
    providers::require_linux(std::env::consts::OS)?;
    let name = args
        .provider
        .clone()
        .unwrap_or_else(crate::default_provider);
    let provider = providers::by_name(&name)?;
    let requests = if args.suite || !args.scenarios.is_empty() || args.topology.is_some() {
        scenario_requests(&args)?
    } else {
        vec![default_request(&args)?]
    };
    let format = provider.image_format(args.vm_box.is_some());
    let mut builder = Builder::new(format, Mode::Normal)?;
    let mut references = Vec::new();
    let mut code = ExitCode::SUCCESS;
    for request in &requests {
        let image = match builder.get(request).await {
            Ok(image) => image,
            // The other scenarios may not need the software that is unavailable.
            Err(error @ (ArtifactError::Unavailable(_) | ArtifactError::Temporary(_))) => {
                code = fail(error);
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        if references.contains(&image.reference) {
            continue;
        }
        if format != ImageFormat::Image {
            let vm_box = VmBox::new(args.vm_box.as_deref(), &image);
            add_box(&mut builder, &vm_box, provider.name()).await?;
        }
        print(&image)?;
        references.push(image.reference);
    }
    Ok(code)
}

/// Returns the software for the default cluster, as modified by the command-line options.
fn default_request(args: &Args) -> Result<SoftwareRequest, Box<dyn Error>> {
    let requested_version = args.software.kubernetes_version.clone();
    let upgraded = args
        .from
        .as_ref()
        .map(|from| from.upgrade(requested_version.as_ref()))
        .transpose()?;
    Ok(SoftwareRequest {
        sources: args.software.sources()?,
        version: upgraded.or(requested_version),
        upgrade: args.from.clone().map(|from| artifact::Upgrade {
            from: Some(from),
            external_etcd: false,
        }),
        ..SoftwareRequest::default()
    })
}

/// Returns the software that the selected scenarios need, without duplicates.
fn scenario_requests(args: &Args) -> Result<Vec<SoftwareRequest>, Box<dyn Error>> {
    let options = LoadOptions {
        topology: args.topology.clone(),
        upgraded_from: args.from.clone(),
        ..args.software.load_options(None)
    };
    let mut scenarios = Vec::new();
    if args.suite {
        // Like `quorate run --suite`, skip the scenarios that do not fit the topology.
        let suite = ShippedScenario::all().filter(|shipped| shipped.in_suite);
        scenarios.extend(suite.filter_map(|shipped| plan::load(&shipped.path(), &options).ok()));
    }
    for file in &args.scenarios {
        scenarios.push(plan::load(file, &options)?);
    }
    if scenarios.is_empty() {
        // `single` runs on any topology, so loading it fails only if the options are invalid.
        scenarios.push(plan::load("single".as_ref(), &options)?);
    }
    let sources = args.software.sources()?;
    let mut requests = Vec::new();
    for loaded in scenarios {
        let scenario = loaded.scenario;
        let recipe = Recipe::of(&scenario.cluster).ok_or_else(|| {
            let problem = format!("{} runs on an existing cluster", scenario.name);
            Problem::new(
                problem,
                "omit this scenario, which needs no box or node image",
            )
        })?;
        let request = software::request(&scenario, &recipe.kubernetes, &sources);
        if !requests.contains(&request) {
            requests.push(request);
        }
    }
    Ok(requests)
}

/// Registers a box with Vagrant.
async fn add_box(
    builder: &mut Builder,
    vm_box: &VmBox,
    provider: &str,
) -> Result<(), ArtifactError> {
    builder
        .with_progress(async |recorder, cancel| {
            let span = recorder.span(Phase::Prepare, "add the Vagrant box");
            vagrant::ensure_box(vm_box, provider, cancel)
                .await
                .map_err(|error| ArtifactError::Failed(error.to_string()))?;
            span.end(Verdict::Passed, None);
            Ok(())
        })
        .await
}

fn print(
    NodeImage {
        reference,
        software,
        ..
    }: &NodeImage,
) -> std::io::Result<()> {
    let line = |name: &str, binaries: &Binaries| {
        format!("  {name} {} from {}\n", binaries.version, binaries.source)
    };
    let mut text = format!(
        "{reference}\n{}",
        line("Kubernetes", &software.kubernetes.binaries)
    );
    text += &line("etcd", &software.etcd);
    text.extend(
        software
            .coredns
            .iter()
            .map(|coredns| line("CoreDNS", coredns)),
    );
    text.extend(software.crictl.iter().map(|crictl| line("crictl", crictl)));
    if let Some(Calico { binaries, .. }) = &software.calico {
        text += &line("Calico", binaries);
        // Users need the checksum for `network-plugin: calico:VERSION@sha256:SUM`.
        text.extend(
            binaries
                .sha256
                .iter()
                .map(|(name, sum)| format!("    {name} sha256:{sum}\n")),
        );
    }
    crate::write_text(&text)
}
