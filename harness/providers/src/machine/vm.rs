//! Implements [`Provider`] for virtual machines. VirtualBox and libvirt differ only in their
//! command-line tools, which [`Hypervisor`] abstracts.

use std::collections::BTreeMap;
use std::path::PathBuf;

use async_trait::async_trait;
use ipnet::Ipv4Net;
use jiff::Timestamp;
use quorate_model::{Cluster, Machine, MachineName, State};
use quorate_remote::error::MachineError;
use quorate_remote::power::{Link, PowerReport};
use quorate_remote::process::Command;
use tokio_util::sync::CancellationToken;

use super::finding::HostCheck;
use super::host::Host;
use super::provider::{Provider, ResourceKind, Switch};
use super::site::{MachineSite, VmBox};
use super::vagrant::Vagrant;
use super::vm_log::VmLog;
use super::volume::VolumeStore;
use super::{network, tools, vagrant};
use crate::artifact::ImageFormat;
use crate::artifact::tools::BOX;

/// Builds commands for a hypervisor's command-line tool, and parses their output.
#[async_trait]
pub(super) trait Hypervisor: VolumeStore + std::fmt::Debug {
    /// Vagrant's name for the hypervisor.
    const NAME: &'static str;

    /// See [`Provider::findings`].
    async fn findings(&self, host: &Host, cluster: Option<&Cluster>) -> Vec<HostCheck>;
    /// Returns a command that changes a VM's power state.
    fn switch(&self, vm: &str, to: Switch) -> Command;
    /// Returns a command that lists a VM's network interfaces.
    fn interfaces(&self, vm: &str) -> Command;
    /// Finds the private network's interface in the output of [`Hypervisor::interfaces`].
    fn read_interface(&self, stdout: &str) -> Option<String>;
    /// Returns a command that plugs in or unplugs an interface.
    fn set_link(&self, vm: &str, interface: &str, up: bool) -> Command;
    /// Returns a command that prints an interface's link state.
    fn link(&self, vm: &str, interface: &str) -> Command;
    /// Parses the output of [`Hypervisor::link`] into the relevant line and whether the link is up.
    fn read_link(&self, interface: &str, stdout: &str) -> Option<(String, bool)>;
    /// Returns a command that prints a VM's state.
    fn state(&self, vm: &str) -> Command;
    /// Parses the output of [`Hypervisor::state`].
    fn read_state(&self, stdout: &str) -> PowerReport;
    /// See [`Provider::malfunction`].
    async fn malfunction(&self, vm: &str) -> Option<String>;
    /// See [`Provider::logs`].
    async fn logs(&self, vm: &str) -> Vec<VmLog>;
    /// Returns a command whose output includes the directory that stores VM disks.
    fn storage(&self) -> Command;
    /// Extracts the directory from the output of [`Hypervisor::storage`].
    fn read_storage<'a>(&self, stdout: &'a str) -> Option<&'a str>;
    /// Returns the kinds of resources that Vagrant creates. VMs must come first.
    fn resource_kinds(&self) -> Vec<ResourceKind>;
    /// Finds the private network's host interface in the output of [`Hypervisor::state`]. Returns
    /// its name and a command that removes it.
    fn host_interface(&self, _stdout: &str) -> Option<(String, Command)> {
        None
    }
    /// See [`Provider::allows`].
    fn allows(&self, _host: &Host, _network: Ipv4Net) -> bool {
        true
    }
}

/// Error messages that mean that a VM or interface does not exist.
pub(super) const ABSENT: [&str; 4] = [
    "Could not find a registered machine",
    "could not be found",
    "failed to get domain",
    "Domain not found",
];

pub(super) fn contains_any(line: &str, messages: &[&str]) -> bool {
    messages.iter().any(|message| line.contains(message))
}

/// Extracts the value from a line such as `State: running` or `VMState="running"`, or returns `?`.
pub(super) fn value<'a>(stdout: &'a str, key: &str) -> &'a str {
    let value = stdout
        .lines()
        .find_map(|line| line.strip_prefix(key)?.strip_prefix([':', '=']));
    value.map_or("?", |value| value.trim().trim_matches('"'))
}

/// Builds a report from a status string. All hypervisors use `running` and `paused`.
pub(super) fn power_report(status: &str, proof: String, since: Option<Timestamp>) -> PowerReport {
    let state = match status {
        "running" => State::Running,
        "paused" => State::Paused,
        _ => State::Stopped,
    };
    PowerReport {
        since,
        ..PowerReport::new(state, proof)
    }
}

/// Adapts a [`Hypervisor`] to the [`Provider`] trait.
#[derive(Debug)]
pub(super) struct Vms<H>(pub(super) H);

#[async_trait]
impl<H: Hypervisor> Provider for Vms<H> {
    async fn switch(&self, id: &str, to: Switch) -> Result<(), MachineError> {
        self.0.switch(id, to).output().await?;
        Ok(())
    }

    async fn set_link(&self, id: &str, _network: Ipv4Net, up: bool) -> Result<(), MachineError> {
        let interface = self.interface(id).await?;
        self.0.set_link(id, &interface, up).output().await?;
        Ok(())
    }

    async fn link(&self, id: &str, _network: Ipv4Net) -> Result<Link, MachineError> {
        let interface = self.interface(id).await?;
        let output = self.0.link(id, &interface).output().await?;
        let (proof, up) = self
            .0
            .read_link(&interface, &output.stdout)
            .ok_or_else(|| no_interface(id))?;
        Ok(Link { up, proof })
    }

    async fn state(&self, id: &str) -> Result<PowerReport, MachineError> {
        let output = match self.0.state(id).output().await {
            Ok(output) => output,
            Err(error) => match error.tail().iter().find(|line| contains_any(line, &ABSENT)) {
                Some(line) => return Ok(PowerReport::new(State::Absent, line.clone())),
                None => return Err(error.into()),
            },
        };
        Ok(self.0.read_state(&output.stdout))
    }

    async fn malfunction(&self, id: &str) -> Option<String> {
        self.0.malfunction(id).await
    }

    async fn logs(&self, name: &str) -> Vec<VmLog> {
        self.0.logs(name).await
    }

    fn name(&self) -> &'static str {
        H::NAME
    }

    async fn findings(&self, host: &Host, cluster: Option<&Cluster>) -> Vec<HostCheck> {
        self.0.findings(host, cluster).await
    }

    async fn limits(&self, host: &Host) -> Vec<HostCheck> {
        vec![tools::build(host, BOX)]
    }

    fn allows(&self, host: &Host, network: Ipv4Net) -> bool {
        self.0.allows(host, network)
    }

    fn image_format(&self, custom_box: bool) -> ImageFormat {
        if custom_box {
            ImageFormat::Bundle
        } else {
            ImageFormat::Box(H::NAME)
        }
    }

    async fn prepare(
        &self,
        site: &MachineSite,
        cancel: &CancellationToken,
    ) -> Result<Option<String>, MachineError> {
        network::check(site.network).await?;
        vagrant::ensure_box(&site.vm_box, H::NAME, cancel).await?;
        Ok(None)
    }

    async fn ssh_config(
        &self,
        vagrant: &Vagrant,
        _site: &MachineSite,
        machine: &Machine,
    ) -> Result<String, MachineError> {
        Ok(vagrant.ssh_config(&machine.name).await?)
    }

    async fn storage(&self) -> Option<PathBuf> {
        let stdout = self.0.storage().output().await.ok()?.stdout;
        self.0.read_storage(&stdout).map(PathBuf::from)
    }

    fn volumes(&self) -> &dyn VolumeStore {
        &self.0
    }

    async fn list(&self, prefix: &str) -> Result<Vec<String>, MachineError> {
        ResourceKind::list(&self.0.resource_kinds(), prefix).await
    }

    async fn remove(&self, prefix: &str) -> Result<(), MachineError> {
        let resource_kinds = self.0.resource_kinds();
        let mut interfaces = BTreeMap::new();
        for vm in resource_kinds[0].names(prefix).await? {
            // Ignore the error: the VM may already be off.
            let _ = self.0.switch(&vm, Switch::Off).output().await;
            interfaces.extend(
                self.0
                    .host_interface(&self.0.state(&vm).output().await?.stdout),
            );
        }
        for remove in interfaces.into_values() {
            match remove.output().await {
                // An earlier, interrupted cleanup already removed the interface.
                Err(error) if error.mentions_any(&ABSENT) => {}
                removed => drop(removed?),
            }
        }
        for kind in resource_kinds {
            kind.remove(prefix).await?;
        }
        Ok(())
    }
}

/// Fails unless `os_release`, the contents of a VM's `/etc/os-release`, describes Debian 13. The
/// packages in the bundle cannot be installed on any other system.
pub(super) fn check_operating_system(vm_box: &VmBox, os_release: &str) -> Result<(), MachineError> {
    if value(os_release, "ID") == "debian" && value(os_release, "VERSION_ID") == "13" {
        return Ok(());
    }
    let found = value(os_release, "PRETTY_NAME");
    Err(MachineError::new(
        format!(
            "the Vagrant box {} runs {found}, but Quorate needs Debian 13",
            vm_box.name
        ),
        "choose a Debian 13 box, or remove --box and QUORATE_BOX to let Quorate build one",
    ))
}

fn no_interface(id: &str) -> MachineError {
    let problem = format!("{id} has no second network interface for the private network");
    MachineError::new(problem, "check the run's Vagrantfile")
}

/// Returns the names of a run's VMs, without that of `excluded`.
pub(super) async fn other_vms(
    hypervisor: &impl Hypervisor,
    site: &MachineSite,
    excluded: Option<&MachineName>,
) -> Result<Vec<String>, MachineError> {
    let mut vms = hypervisor.resource_kinds()[0].names(&site.prefix()).await?;
    vms.retain(|vm| excluded.is_none_or(|machine| *vm != site.name(machine)));
    Ok(vms)
}

impl<H: Hypervisor> Vms<H> {
    /// Finds the VM's interface on the private network.
    async fn interface(&self, id: &str) -> Result<String, MachineError> {
        let output = self.0.interfaces(id).output().await?;
        self.0
            .read_interface(&output.stdout)
            .ok_or_else(|| no_interface(id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_operating_system_accepts_only_debian_13() {
        let check = |version: u32| {
            let os_release =
                format!("PRETTY_NAME=\"Debian {version}\"\nVERSION_ID=\"{version}\"\nID=debian\n");
            check_operating_system(&VmBox::default(), &os_release)
        };
        assert!(check(13).is_ok());
        let error = check(12).unwrap_err().to_string();
        assert!(error.contains("Debian 12"), "{error}");
    }
}
