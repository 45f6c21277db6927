//! The `docker` provider. Each machine is a container that runs systemd and sshd.

mod cable;
pub(super) mod findings;
pub(super) mod firewall;
mod host_settings;
mod kernel;
mod network;
mod power_cut;
mod volumes;

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use async_trait::async_trait;
use cable::Interface;
use ipnet::Ipv4Net;
use network::Network;
use quorate_model::problem::Problem;
use quorate_model::{Cluster, Machine, State};
use quorate_remote::capability::Capability;
use quorate_remote::error::{MachineError, cannot};
use quorate_remote::power::{Link, PowerCutBarrier, PowerReport};
use quorate_remote::process::Command;
use tokio_util::sync::CancellationToken;

use super::finding::HostCheck;
use super::host::Host;
use super::provider::{Provider, ResourceKind, Switch};
use super::site::MachineSite;
use super::vagrant::Vagrant;
use super::volume::VolumeStore;
use crate::artifact::ImageFormat;

/// The label on every container, volume and network of a run, with the run's prefix as its value. Must
/// match `containers.rb.tmpl`.
const LABEL: &str = "quorate.run";

#[derive(Debug)]
pub(super) struct Docker;

#[async_trait]
impl Provider for Docker {
    async fn why_unsupported(&self, capability: Capability) -> Option<Problem> {
        kernel::why_unsupported(capability, &Host::here()).await
    }

    async fn switch(&self, id: &str, to: Switch) -> Result<(), MachineError> {
        let command = match to {
            Switch::On => docker(["start", id]),
            Switch::Off => docker(["kill", "--signal", "KILL", id]),
            Switch::Pause => docker(["pause", id]),
            Switch::Resume => docker(["unpause", id]),
        };
        command.output().await?;
        Ok(())
    }

    async fn set_link(&self, id: &str, network: Ipv4Net, up: bool) -> Result<(), MachineError> {
        Interface::find(id, network).await?.set(up).await
    }

    async fn link(&self, id: &str, network: Ipv4Net) -> Result<Link, MachineError> {
        Ok(Interface::find(id, network).await?.link())
    }

    async fn state(&self, id: &str) -> Result<PowerReport, MachineError> {
        let format =
            "{{.State.Status}} {{.State.ExitCode}} {{.State.StartedAt}} {{.State.FinishedAt}}";
        match docker(["inspect", "--type", "container", "--format", format, id])
            .output()
            .await
        {
            Ok(output) => Ok(power_report(output.stdout.trim())),
            Err(error) if error.mentions("No such") => {
                Ok(PowerReport::new(State::Absent, "no such container"))
            }
            Err(error) => Err(error.into()),
        }
    }

    fn name(&self) -> &'static str {
        "docker"
    }

    async fn findings(&self, host: &Host, cluster: Option<&Cluster>) -> Vec<HostCheck> {
        findings::all(host, cluster).await
    }

    async fn limits(&self, host: &Host) -> Vec<HostCheck> {
        findings::limits(host).await
    }

    fn image_format(&self, _custom_box: bool) -> ImageFormat {
        ImageFormat::Image
    }

    async fn prepare(
        &self,
        site: &MachineSite,
        cancel: &CancellationToken,
    ) -> Result<Option<String>, MachineError> {
        super::network::check(site.network).await?;
        let _lock = host_settings::lock(cancel)
            .await
            .map_err(cannot("lock this host's kernel settings"))?;
        Network::Private.create(site, site.network).await?;
        let (subnet, _reservation) = super::network::reserve_for_logins().await?;
        Network::Login.create(site, subnet).await?;
        host_settings::apply().await
    }

    async fn ssh_config(
        &self,
        _vagrant: &Vagrant,
        site: &MachineSite,
        machine: &Machine,
    ) -> Result<String, MachineError> {
        let name = &machine.name;
        let format = "{{json .NetworkSettings}}";
        let inspect = docker([
            "inspect",
            "--type",
            "container",
            "--format",
            format,
            &site.name(name),
        ]);
        let network = Network::Login.name(site);
        let Some(address) = address(&inspect.output().await?.stdout, &network) else {
            let problem = format!("the container for {name} has no address on network {network}");
            return Err(MachineError::new(
                problem,
                "see logs/vagrant.log in the run directory",
            ));
        };
        let key = site.private_key();
        let key = key.display();
        // The default key exchange costs more CPU time, and this connection never leaves the host.
        Ok(format!(
            "Host {name}\n  HostName {address}\n  User vagrant\n  IdentityFile \"{key}\"\n  IdentitiesOnly yes\n  KexAlgorithms curve25519-sha256\n"
        ))
    }

    async fn cut_power(
        &self,
        id: &str,
        network: Ipv4Net,
        together: PowerCutBarrier,
    ) -> Result<Option<String>, MachineError> {
        power_cut::cut(id, network, together).await.map(Some)
    }

    /// Containers share the host's kernel, which keeps accepting connections while they are paused.
    async fn set_silent(
        &self,
        id: &str,
        network: Ipv4Net,
        silent: bool,
    ) -> Result<(), MachineError> {
        Interface::find(id, network)
            .await?
            .set_forwarding(!silent)
            .await
    }

    async fn storage(&self) -> Option<PathBuf> {
        let info = docker(["info", "--format", "{{.DockerRootDir}}"]);
        let root = PathBuf::from(info.output().await.ok()?.stdout.trim());
        // `volumes` may be a separate mount, but is usually visible only to root.
        [root.join("volumes"), root]
            .into_iter()
            .find(|path| path.exists())
    }

    fn volumes(&self) -> &dyn VolumeStore {
        &volumes::SharedFiles
    }

    async fn list(&self, prefix: &str) -> Result<Vec<String>, MachineError> {
        ResourceKind::list(&resource_kinds(), prefix).await
    }

    async fn remove(&self, prefix: &str) -> Result<(), MachineError> {
        let [containers, volumes, networks] = resource_kinds();
        containers.remove(prefix).await?;
        volumes.remove(prefix).await?;
        remove_unstarted_helpers().await;
        // Lock before removing the networks. Otherwise, `quorate runs --machines` could report
        // settings as unrestored just before they are restored.
        let lock = host_settings::lock(&CancellationToken::new()).await;
        networks.remove(prefix).await?;
        // Only warn on failure: the machines are gone, and `quorate runs --machines` lists the
        // settings that still need restoring.
        if let Err(error) = async { host_settings::restore_if_unused(lock?).await }.await {
            tracing::warn!(%error, "failed to restore this host's kernel settings");
        }
        Ok(())
    }

    async fn unrestored(&self) -> Option<String> {
        host_settings::advice().await
    }
}

/// Removes `as-root.sh` helper containers that were created but never started because Quorate was
/// killed in between.
async fn remove_unstarted_helpers() {
    let filters = ["--filter=label=quorate.root", "--filter=until=5s"];
    let prune = docker(["container", "prune", "--force"]).args(filters);
    // Pruning fails if another run is pruning concurrently.
    if let Err(error) = prune.output().await {
        tracing::debug!(%error, "failed to prune helper containers");
    }
}

/// Extracts a container's address on `network` from its `NetworkSettings` JSON.
fn address(settings: &str, network: &str) -> Option<Ipv4Addr> {
    let settings: serde_json::Value = serde_json::from_str(settings).ok()?;
    settings["Networks"][network]["IPAddress"]
        .as_str()?
        .parse()
        .ok()
}

/// Parses `STATUS EXIT_CODE STARTED FINISHED`. Docker does not report when a container was paused.
fn power_report(inspected: &str) -> PowerReport {
    let mut fields = inspected.split_whitespace();
    let [status, code, started, finished] = [(); 4].map(|()| fields.next().unwrap_or_default());
    let (state, since) = match status {
        "running" => (State::Running, started.parse().ok()),
        "paused" => (State::Paused, None),
        _ => (State::Stopped, finished.parse().ok()),
    };
    PowerReport {
        state,
        proof: format!("container status: {status}, exit code {code}"),
        since,
        killed: state == State::Stopped && code == "137",
    }
}

/// Returns the kinds of Docker resources that a run creates, in removal order.
fn resource_kinds() -> [ResourceKind; 3] {
    let list = |args: &[&str], format| {
        let filter = format!("label={LABEL}");
        let list = Command::new("docker")
            .args(args)
            .args(["--filter", &filter, "--format", format]);
        list.timeout(Duration::from_secs(20))
    };
    [
        ResourceKind {
            what: "container",
            list: list(&["ps", "--all"], "{{.Names}}"),
            remove: |containers| vec![docker(["rm", "--force", "--volumes"]).args(containers)],
        },
        ResourceKind {
            what: "volume",
            list: list(&["volume", "ls"], "{{.Name}}"),
            remove: |volumes| vec![docker(["volume", "rm"]).args(volumes)],
        },
        ResourceKind {
            what: "network",
            list: list(&["network", "ls"], "{{.Name}}"),
            remove: |networks| vec![docker(["network", "rm"]).args(networks)],
        },
    ]
}

fn docker<'a>(args: impl IntoIterator<Item = &'a str>) -> Command {
    Command::new("docker").args(args)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_parses_settings_from_docker_20_to_29() {
        for (settings, expected) in [
            (include_str!("docker/inspected/20.10.json"), "172.17.0.5"),
            (include_str!("docker/inspected/26.1.json"), "172.17.0.4"),
            (include_str!("docker/inspected/28.5.json"), "172.17.0.3"),
            (include_str!("docker/inspected/29.7.json"), "172.17.0.5"),
        ] {
            assert_eq!(address(settings, "bridge").unwrap().to_string(), expected);
        }
        // A stopped container has an empty address.
        assert_eq!(
            address(r#"{"Networks":{"bridge":{"IPAddress":""}}}"#, "bridge"),
            None
        );
    }

    #[test]
    fn power_report_includes_the_time_of_the_last_transition() {
        for (status, state, since) in [
            ("running", State::Running, Some("2026-11-23T16:46:16.963Z")),
            ("paused", State::Paused, None),
            ("exited", State::Stopped, Some("2026-11-23T16:47:46.174Z")),
            ("created", State::Stopped, Some("2026-11-23T16:47:46.174Z")),
        ] {
            let inspected =
                format!("{status} 137 2026-11-23T16:46:16.963Z 2026-11-23T16:47:46.174Z");
            let report = power_report(&inspected);
            assert_eq!(
                (report.state, report.since),
                (state, since.map(|time| time.parse().unwrap()))
            );
            assert_eq!(report.killed, state == State::Stopped);
        }
    }
}
