//! Lists all providers, and chooses one for a run.

use quorate_model::Cluster;
use quorate_remote::error::MachineError;

use super::finding::{Finding, Status, refuse_blocking};
use super::host::Host;
use super::provider::Provider;
use super::vm::Vms;
use super::{docker, libvirt, network, tools, virtualbox};
use crate::artifact::ImageFormat;

/// All providers, the preferred ones first.
pub fn all() -> Vec<Box<dyn Provider>> {
    vec![
        Box::new(Vms(virtualbox::VirtualBox)),
        Box::new(Vms(libvirt::Libvirt)),
        Box::new(docker::Docker),
    ]
}

/// Finds a provider by its name.
pub fn by_name(name: &str) -> Result<Box<dyn Provider>, MachineError> {
    all()
        .into_iter()
        .find(|provider| provider.name() == name)
        .ok_or_else(|| {
            let names: Vec<&str> = all().iter().map(|provider| provider.name()).collect();
            MachineError::new(
                format!("there is no provider `{name}`"),
                format!("choose one of {}", names.join(", ")),
            )
        })
}

/// What a provider finds on a host for a topology, on the network that its machines would use now.
pub(super) async fn findings(
    provider: &dyn Provider,
    host: &Host,
    cluster: &Cluster,
) -> Vec<Finding> {
    let mut cluster = cluster.clone();
    drop(network::reserve(host, provider, &mut cluster).await);
    provider.findings(host, Some(&cluster)).await
}

/// The provider that [`choose`] would return, if it creates virtual machines. This skips the slow
/// checks of Docker, which is always the last choice.
pub async fn usable_hypervisor(
    host: &Host,
    requested: Option<&str>,
    cluster: &Cluster,
) -> Option<Box<dyn Provider>> {
    refuse_blocking(&tools::findings(host)).ok()?;
    for provider in all() {
        if provider.form(false) != ImageFormat::Image
            && requested.is_none_or(|name| name == provider.name())
            && refuse_blocking(&findings(provider.as_ref(), host, cluster).await).is_ok()
        {
            return Some(provider);
        }
    }
    None
}

/// The provider of a run.
#[derive(Debug)]
pub struct ChosenProvider {
    /// The provider that was chosen.
    pub provider: Box<dyn Provider>,
    /// Why it was chosen.
    pub reason: &'static str,
    /// What is wrong with each provider that is installed and would have been preferred.
    pub skipped: Vec<String>,
}

/// Chooses the requested provider, or else the first one that works on the host and can run the
/// topology.
pub async fn choose(
    host: &Host,
    requested: Option<&str>,
    cluster: &Cluster,
) -> Result<ChosenProvider, MachineError> {
    refuse_blocking(&tools::findings(host))?;
    if let Some(name) = requested {
        let provider = by_name(name)?;
        refuse_blocking(&findings(provider.as_ref(), host, cluster).await)?;
        return Ok(ChosenProvider {
            provider,
            reason: "as requested",
            skipped: Vec::new(),
        });
    }
    let mut problems = String::new();
    let mut skipped = Vec::new();
    for provider in all() {
        let findings = findings(provider.as_ref(), host, cluster).await;
        let Some(problem) = findings.iter().find(|finding| finding.blocks()) else {
            return Ok(ChosenProvider {
                provider,
                reason: "the first provider that works on this host",
                skipped,
            });
        };
        problems += &format!("\n  {}: {}", provider.name(), problem.found);
        let is_installed = findings[0].status != Status::Missing;
        if is_installed {
            skipped.push(format!("not using {}: {problem}", provider.name()));
        }
    }
    let fix = "install and start Docker with `quorate setup`; `quorate doctor` has fixes for all providers";
    Err(MachineError::new(
        format!("no provider works on this host:{problems}"),
        fix,
    ))
}
