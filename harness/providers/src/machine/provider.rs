//! The [`Provider`] trait, which VirtualBox, libvirt and Docker implement.

use std::path::PathBuf;

use async_trait::async_trait;
use ipnet::Ipv4Net;
use quorate_model::problem::Problem;
use quorate_model::{Cluster, Machine};
use quorate_remote::capability::Capability;
use quorate_remote::error::MachineError;
use quorate_remote::power::{Link, PowerCutBarrier, PowerReport};
use quorate_remote::process::{Command, ProcessError, is_on_path};
use tokio_util::sync::CancellationToken;

use super::finding::HostCheck;
use super::host::Host;
use super::site::MachineSite;
use super::vagrant::Vagrant;
use super::vm_log::VmLog;
use super::volume::VolumeStore;
use crate::artifact::ImageFormat;

/// Manages machines on one virtualization backend. Vagrant creates the machines; a provider covers
/// what Vagrant has no command for, such as cutting power or unplugging a cable.
///
/// In all methods, `id` is the machine ID that Vagrant recorded, `network` is the cluster's private
/// network, and `prefix` is the run's [`MachineSite::prefix`].
#[async_trait]
pub trait Provider: std::fmt::Debug + Send + Sync {
    /// Returns the provider's name, as passed to `vagrant up --provider`.
    fn name(&self) -> &'static str;

    /// Checks whether the provider works on `host`, and whether the host has room for `cluster`.
    /// The first finding must describe the provider's own tool, such as `VBoxManage`.
    async fn findings(&self, host: &Host, cluster: Option<&Cluster>) -> Vec<HostCheck>;

    /// Runs additional checks for `quorate doctor`, such as support for individual faults. Slower
    /// than [`Provider::findings`].
    async fn limits(&self, _host: &Host) -> Vec<HostCheck> {
        Vec::new()
    }

    /// Whether the provider's configuration on `host` permits machines on `network`.
    fn allows(&self, _host: &Host, _network: Ipv4Net) -> bool {
        true
    }

    /// Returns the image format that the machines need. `custom_box` is true if the user supplied a
    /// Vagrant box.
    fn image_format(&self, custom_box: bool) -> ImageFormat;

    /// Creates the resources that the machines need but Vagrant does not create. Fails if the
    /// network is in use. Returns a warning for problems that do not prevent the run.
    async fn prepare(
        &self,
        site: &MachineSite,
        cancel: &CancellationToken,
    ) -> Result<Option<String>, MachineError>;

    /// Returns the OpenSSH configuration for a running machine. The address must be outside the
    /// private network, so that network faults do not interrupt ssh.
    async fn ssh_config(
        &self,
        vagrant: &Vagrant,
        site: &MachineSite,
        machine: &Machine,
    ) -> Result<String, MachineError>;

    /// Returns the reason that the machines lack a capability, or `None` if it is available.
    async fn why_unsupported(&self, _capability: Capability) -> Option<Problem> {
        None
    }

    /// Reads a machine's power state. The report must differ between boots.
    async fn state(&self, id: &str) -> Result<PowerReport, MachineError>;

    /// Returns the hypervisor's name for a machine's state, if an error of its own has stopped the
    /// machine.
    async fn malfunction(&self, _id: &str) -> Option<String> {
        None
    }

    /// Reads the hypervisor's logs of a machine. `name` is its [`MachineSite::name`].
    async fn logs(&self, _name: &str) -> Vec<VmLog> {
        Vec::new()
    }

    /// Changes a machine's power state.
    async fn switch(&self, id: &str, to: Switch) -> Result<(), MachineError>;

    /// Plugs in or unplugs a machine's private network interface.
    async fn set_link(&self, id: &str, network: Ipv4Net, up: bool) -> Result<(), MachineError>;

    /// Reads the link state of a machine's private network interface.
    async fn link(&self, id: &str, network: Ipv4Net) -> Result<Link, MachineError>;

    /// Cuts the power to a machine that Quorate built, so that it sends no more packets and loses
    /// unsynced data. Returns a description of any work done beyond [`Switch::Off`].
    async fn cut_power(
        &self,
        id: &str,
        _network: Ipv4Net,
        together: PowerCutBarrier,
    ) -> Result<Option<String>, MachineError> {
        together.ready().await;
        self.switch(id, Switch::Off).await?;
        Ok(None)
    }

    /// Drops or restores a built machine's traffic on the private network while it is paused. The
    /// default does nothing, because a paused virtual machine is already unresponsive.
    async fn set_silent(
        &self,
        _id: &str,
        _network: Ipv4Net,
        _silent: bool,
    ) -> Result<(), MachineError> {
        Ok(())
    }

    /// Returns the host directory that stores machine disks, if it can be determined.
    async fn storage(&self) -> Option<PathBuf>;

    /// Returns the store for volumes that move between machines.
    fn volumes(&self) -> &dyn VolumeStore;

    /// Lists the resources whose names start with `prefix`, each as `KIND NAME`.
    async fn list(&self, prefix: &str) -> Result<Vec<String>, MachineError>;

    /// Removes all resources whose names start with `prefix`.
    async fn remove(&self, prefix: &str) -> Result<(), MachineError>;

    /// Returns instructions for restoring any host settings that Quorate failed to restore after
    /// removing the last machine.
    async fn unrestored(&self) -> Option<String> {
        None
    }
}

/// A change to a machine's power state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Switch {
    /// Powers the machine on.
    On,
    /// Powers the machine off without a shutdown.
    Off,
    /// Freezes the machine.
    Pause,
    /// Resumes a paused machine.
    Resume,
}

/// A kind of provider resource, such as a VM or network. Resource names start with the prefix of
/// the run that created them.
#[derive(Debug)]
pub(super) struct ResourceKind {
    /// The name of the kind, such as `network`.
    pub(super) what: &'static str,
    /// A command that prints one resource per line, starting with its name.
    pub(super) list: Command,
    /// Returns the commands that remove the named resources. All run, even if one fails.
    pub(super) remove: fn(&[String]) -> Vec<Command>,
}

impl ResourceKind {
    pub(super) async fn names(&self, prefix: &str) -> Result<Vec<String>, MachineError> {
        match self.list.clone().output().await {
            Ok(output) => {
                // VBoxManage prints names in quotes. None of Quorate's has a space, but a user's copy
                // of one does, such as `NAME Clone`.
                let names = output.stdout.lines().filter_map(|line| {
                    match line.strip_prefix('"') {
                        Some(quoted) => Some(quoted.rsplit_once('"')?.0),
                        None => line.split_whitespace().next(),
                    }
                    .filter(|name| !name.contains(' '))
                });
                // Match whole run IDs: `quorate-1` must not match `quorate-12-master1`.
                let matches_prefix = |name: &&str| {
                    let rest = name.strip_prefix(prefix);
                    rest.is_some_and(|rest| {
                        prefix.ends_with('-') || rest.is_empty() || rest.starts_with(['-', '_'])
                    })
                };
                Ok(names.filter(matches_prefix).map(str::to_owned).collect())
            }
            // If the provider is not installed, it has no resources.
            Err(ProcessError::Start { program, .. }) if !is_on_path(&program) => Ok(Vec::new()),
            // Without a libvirt storage pool, there are no volumes.
            Err(error) if error.mentions("Storage pool not found") => Ok(Vec::new()),
            Err(error) => Err(error.into()),
        }
    }

    pub(super) async fn remove(&self, prefix: &str) -> Result<(), MachineError> {
        let names = self.names(prefix).await?;
        if names.is_empty() {
            return Ok(());
        }
        let mut last = None;
        for command in (self.remove)(&names) {
            last = command.output().await.err().or(last);
        }
        match last {
            // Some errors are harmless, such as failing to stop an inactive network. Fail only if
            // resources remain.
            Some(error) if !self.names(prefix).await?.is_empty() => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Lists the resources of all kinds, each as `KIND NAME`.
    pub(super) async fn list(all: &[Self], prefix: &str) -> Result<Vec<String>, MachineError> {
        let mut listed = Vec::new();
        for kind in all {
            listed.extend(
                kind.names(prefix)
                    .await?
                    .iter()
                    .map(|name| format!("{} {name}", kind.what)),
            );
        }
        Ok(listed)
    }
}
