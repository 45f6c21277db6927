//! `quorate setup fetch`: downloads and builds everything that runs need.

use std::error::Error;
use std::pin::pin;
use std::process::ExitCode;

use quorate_machines::artifact;
use quorate_machines::artifact::{Calico, ImageFormat, NodeImage, Programs, SoftwareRequest};
use quorate_machines::machine::provider::Provider;
use quorate_machines::machine::site::VmBox;
use quorate_machines::machine::{providers, vagrant};
use quorate_machines::process::Signals;
use quorate_model::event::{Phase, Verdict};
use quorate_model::record::Recorder;
use quorate_model::{KubernetesVersion, NetworkPlugin};
use quorate_reports::report::terminal::{Mode, Terminal};
use tokio_util::sync::CancellationToken;

use crate::software::SoftwareArgs;
use crate::{Exit, fail};

/// Download and build everything that runs need
///
/// Later runs then work offline. If this is interrupted, the next `quorate setup fetch` continues where
/// it stopped.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Prepare for this provider: docker, libvirt or virtualbox
    #[arg(
        long,
        env = "QUORATE_PROVIDER",
        value_name = "NAME",
        default_value = "docker"
    )]
    provider: String,
    /// Download this Vagrant box for virtual machines, instead of building one
    #[arg(
        long = "box",
        env = "QUORATE_BOX",
        value_name = "BOX",
        hide_short_help = true
    )]
    vm_box: Option<String>,
    #[command(flatten, next_help_heading = "Software")]
    software: SoftwareArgs,
    /// Prepare an upgrade from this Kubernetes version, as `quorate run upgrade --from VERSION`
    /// needs it
    #[arg(long, value_name = "VERSION")]
    from: Option<KubernetesVersion>,
}

pub(crate) async fn run(args: Args) -> Exit {
    let provider = providers::by_name(&args.provider)?;
    let mut signals = Signals::listen()?;
    let wanted = args.software.kubernetes_version.clone();
    let upgraded = args
        .from
        .as_ref()
        .map(|from| from.upgrade(wanted.as_ref()))
        .transpose()?;
    let request = SoftwareRequest {
        sources: args.software.sources()?,
        version: upgraded.or(wanted),
        upgrade: args.from.map(|from| artifact::Upgrade {
            from: Some(from),
            external_etcd: false,
        }),
        calico: args
            .software
            .network_plugin
            .and_then(NetworkPlugin::into_calico),
        ..SoftwareRequest::default()
    };
    let recorder = Recorder::unwritten();
    let terminal = Terminal::new(Mode::Normal).follow(&recorder);
    let cancel = CancellationToken::new();
    let result = {
        let mut work = pin!(fetch(
            provider.as_ref(),
            args.vm_box.as_deref(),
            &request,
            &recorder,
            &cancel
        ));
        tokio::select! {
            result = &mut work => result,
            () = signals.next() => {
                cancel.cancel();
                work.await
            }
        }
    };
    drop(recorder);
    if let Err(error) = terminal.await {
        tracing::warn!(%error, "the output ended early");
    }
    match result {
        Ok(image) => print(&image),
        Err(error) if cancel.is_cancelled() => {
            fail(error);
            Ok(ExitCode::from(Verdict::Interrupted.exit_code()))
        }
        Err(error) => Err(error),
    }
}

async fn fetch(
    provider: &dyn Provider,
    vm_box: Option<&str>,
    request: &SoftwareRequest,
    recorder: &Recorder,
    cancel: &CancellationToken,
) -> Result<NodeImage, Box<dyn Error>> {
    let form = provider.form(vm_box.is_some());
    let image = artifact::node_image(form, request, recorder, cancel).await?;
    if form != ImageFormat::Image {
        let span = recorder.span(Phase::Prepare, "add the Vagrant box");
        vagrant::ensure_box(&VmBox::new(vm_box, &image), provider.name(), cancel).await?;
        span.end(Verdict::Passed, None);
    }
    Ok(image)
}

fn print(
    NodeImage {
        reference,
        software,
        ..
    }: &NodeImage,
) -> Exit {
    let line = |name: &str, it: &Programs| format!("  {name} {} from {}\n", it.version, it.source);
    let mut text = format!(
        "{reference}\n{}",
        line("Kubernetes", &software.kubernetes.programs)
    );
    text += &line("etcd", &software.etcd);
    text.extend(
        software
            .coredns
            .iter()
            .map(|coredns| line("CoreDNS", coredns)),
    );
    text.extend(software.crictl.iter().map(|crictl| line("crictl", crictl)));
    if let Some(Calico { programs, .. }) = &software.calico {
        text += &line("Calico", programs);
        // Users need the checksum for `--network-plugin calico:VERSION@sha256:SUM`.
        text.extend(
            programs
                .sha256
                .iter()
                .map(|(name, sum)| format!("    {name} sha256:{sum}\n")),
        );
    }
    crate::print_text(&text)
}
