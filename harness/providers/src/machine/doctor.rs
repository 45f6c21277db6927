//! `quorate doctor`: all findings about a host and its providers. `quorate run`
//! makes the same checks.

use std::fmt;

use quorate_model::Cluster;
use quorate_remote::error::MachineError;

use super::finding::{Finding, Status};
use super::host::Host;
use super::provider::Provider;
use super::{network, providers, tools};
use crate::artifact::DefaultKubernetes;

/// What was found on a host.
#[derive(Debug, Clone)]
pub struct HostFindings {
    /// The topology that the host was checked for.
    pub topology: String,
    /// The private network of its machines.
    pub network: String,
    /// What all providers need.
    pub host: Vec<Finding>,
    /// The providers.
    pub providers: Vec<ProviderFindings>,
    /// The provider that a run would use, if one can be used.
    pub takes: Option<String>,
    /// The Kubernetes that a run would use by default.
    pub kubernetes: Option<DefaultKubernetes>,
}

/// What was found about a provider.
#[derive(Debug, Clone)]
pub struct ProviderFindings {
    /// Its name.
    pub name: String,
    /// Whether it can be used.
    pub usable: bool,
    /// All findings.
    pub findings: Vec<Finding>,
}

/// Checks a host for the machines of a topology, with the requested provider or with all.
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
        .map(|provider| examined(provider.as_ref(), host, cluster));
    let examined = futures::future::join_all(examined).await;
    let chosen = providers
        .iter()
        .zip(&examined)
        .find(|(_, examined)| examined.usable)
        .map(|(provider, _)| provider);
    let mut findings = tools::findings(host);
    if host.has("vagrant") && host.run("vagrant", &["--version"]).await.is_err() {
        findings.retain(|finding| finding.part != "vagrant");
        findings.push(Finding::new(
            "vagrant",
            Status::Unusable,
            "`vagrant --version` fails",
            "install Vagrant again",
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
            .filter(|_| !findings.iter().any(Finding::blocks))
            .map(|provider| provider.name().to_owned()),
        host: findings,
        providers: examined,
        kubernetes: None,
    })
}

async fn examined(provider: &dyn Provider, host: &Host, cluster: &Cluster) -> ProviderFindings {
    let mut findings = providers::findings(provider, host, cluster).await;
    if !findings.iter().any(Finding::blocks) {
        findings.extend(provider.limits(host).await);
    }
    ProviderFindings {
        name: provider.name().to_owned(),
        usable: !findings.iter().any(Finding::blocks),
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
                    "\nno run can start: fix everything marked ✗ under \"this host\" and under one provider"
                )?;
            }
        }
        self.kubernetes
            .iter()
            .try_for_each(|kubernetes| writeln!(f, "{kubernetes}"))
    }
}

fn list(f: &mut fmt::Formatter<'_>, findings: &[Finding]) -> fmt::Result {
    let width = findings
        .iter()
        .map(|finding| finding.part.chars().count())
        .max()
        .unwrap_or_default();
    for Finding {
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
