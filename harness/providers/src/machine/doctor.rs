//! Implements `quorate doctor`, which checks the host and each provider and prints the findings.
//! `quorate run` uses the same checks to choose a provider.

use std::fmt;

use quorate_model::Cluster;
use quorate_remote::error::MachineError;

use super::finding::{HostCheck, Status};
use super::host::Host;
use super::provider::Provider;
use super::{network, providers, tools};
use crate::artifact::DefaultKubernetes;

/// The complete result of `quorate doctor`.
#[derive(Debug, Clone)]
pub struct HostFindings {
    /// The name of the topology that the host was checked against.
    pub topology: String,
    /// The private network that the machines would use, in CIDR notation.
    pub network: String,
    /// Findings about requirements that all providers share.
    pub host: Vec<HostCheck>,
    /// Findings for each provider, in order of preference.
    pub providers: Vec<ProviderFindings>,
    /// The provider that a run would use, or `None` if no run can start.
    pub takes: Option<String>,
    /// The Kubernetes version that a run would use by default.
    pub kubernetes: Option<DefaultKubernetes>,
}

/// The findings for one provider.
#[derive(Debug, Clone)]
pub struct ProviderFindings {
    /// The provider's name.
    pub name: String,
    /// Whether none of the findings blocks a run.
    pub usable: bool,
    /// All findings, including successful checks.
    pub findings: Vec<HostCheck>,
}

/// Checks whether `host` can run `cluster` with the `requested` provider, or with each provider if
/// none is requested. Fails only if the provider name is unknown.
pub async fn examine(
    host: &Host,
    requested: Option<&str>,
    cluster: &Cluster,
) -> Result<HostFindings, MachineError> {
    let providers = match requested {
        Some(name) => vec![providers::by_name(name)?],
        None => providers::all(),
    };
    let examined = providers
        .iter()
        .map(|provider| examine_provider(provider.as_ref(), host, cluster));
    let examined = futures::future::join_all(examined).await;
    let prepared = host.prepared_provider();
    let selected = requested.or(prepared.as_deref());
    let chosen = providers
        .iter()
        .zip(&examined)
        .filter(|(provider, _)| selected.is_none_or(|name| name == provider.name()))
        .find(|(_, examined)| examined.usable)
        .map(|(provider, _)| provider);
    let mut findings = tools::findings(host);
    if host.has("vagrant") && host.run("vagrant", &["--version"]).await.is_err() {
        findings.retain(|finding| finding.part != "vagrant");
        findings.push(HostCheck::new(
            "vagrant",
            Status::Unusable,
            "`vagrant --version` fails",
            "reinstall Vagrant",
        ));
    }
    findings.push(tools::images(host).await);
    let mut cluster = cluster.clone();
    if host.has("ip") {
        let provider = chosen.unwrap_or(&providers[0]).as_ref();
        drop(network::reserve(host, provider, &mut cluster).await);
        findings.push(network::finding(host, cluster.network).await);
    }
    Ok(HostFindings {
        topology: cluster.name,
        network: cluster.network.to_string(),
        takes: chosen
            .filter(|_| !findings.iter().any(HostCheck::blocks))
            .map(|provider| provider.name().to_owned()),
        host: findings,
        providers: examined,
        kubernetes: None,
    })
}

async fn examine_provider(
    provider: &dyn Provider,
    host: &Host,
    cluster: &Cluster,
) -> ProviderFindings {
    let mut findings = providers::findings(provider, host, cluster).await;
    if !findings.iter().any(HostCheck::blocks) {
        findings.extend(provider.limits(host).await);
    }
    ProviderFindings {
        name: provider.name().to_owned(),
        usable: !findings.iter().any(HostCheck::blocks),
        findings,
    }
}

impl fmt::Display for HostFindings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "checked for topology {} on {}\n\nthis host",
            self.topology, self.network
        )?;
        list(f, &self.host)?;
        for provider in &self.providers {
            writeln!(
                f,
                "\n{}{}",
                provider.name,
                if provider.usable {
                    ""
                } else {
                    " (cannot be used)"
                }
            )?;
            list(f, &provider.findings)?;
        }
        match &self.takes {
            Some(provider) => writeln!(f, "\nruns on this host use {provider}")?,
            None => {
                writeln!(
                    f,
                    "\ncannot run scenarios: fix everything marked ✗ under \"this host\" and \
                     under one provider, then run `quorate setup --provider NAME`"
                )?;
            }
        }
        self.kubernetes
            .iter()
            .try_for_each(|kubernetes| writeln!(f, "{kubernetes}"))
    }
}

fn list(f: &mut fmt::Formatter<'_>, findings: &[HostCheck]) -> fmt::Result {
    let width = findings
        .iter()
        .map(|finding| finding.part.chars().count())
        .max()
        .unwrap_or_default();
    for HostCheck {
        part,
        status,
        found,
        fix,
    } in findings
    {
        let mark = match status {
            Status::Ok => '✓',
            Status::Limited => '!',
            _ => '✗',
        };
        writeln!(f, "  {mark} {part:width$}  {found}")?;
        fix.iter()
            .try_for_each(|fix| writeln!(f, "    {:width$}  fix: {fix}", ""))?;
    }
    Ok(())
}
