//! The interface of providers, which create and remove machines.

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

use super::finding::Finding;
use super::host::Host;
use super::site::MachineSite;
use super::vagrant::Vagrant;
use crate::artifact::ImageFormat;

/// Creates, switches and removes machines. Vagrant does most of the work; a provider does what Vagrant has no
/// command for.
///
/// In all methods, `id` is the id that Vagrant recorded for a machine, `network` is the private
/// network of the machines, and `prefix` is the run's [`MachineSite::prefix`].
#[async_trait]
pub trait Provider: std::fmt::Debug + Send + Sync {
    /// Its name, which is also Vagrant's name for it.
    fn name(&self) -> &'static str;

    /// Checks whether it works on a host, and whether the host is big enough for a topology. The
    /// first finding is about the provider's own program.
    async fn findings(&self, host: &Host, cluster: Option<&Cluster>) -> Vec<Finding>;

    /// Finds features that do not work on this host although the provider itself does. Slower than
    /// [`Provider::findings`].
    async fn limits(&self, _host: &Host) -> Vec<Finding> {
        Vec::new()
    }

    /// Whether a host allows machines on a network that is free.
    fn allows(&self, _host: &Host, _network: Ipv4Net) -> bool {
        true
    }

    /// The form in which its machines get their software. `own_box` is whether virtual machines
    /// start from a box of the user.
    fn form(&self, own_box: bool) -> ImageFormat;

    /// Creates everything that the machines need but Vagrant does not create. Fails if the network
    /// is in use. Returns a warning if the machines may have problems.
    async fn prepare(
        &self,
        site: &MachineSite,
        cancel: &CancellationToken,
    ) -> Result<Option<String>, MachineError>;

    /// The OpenSSH configuration for a running machine. Its address must not be on the private
    /// network, which scenarios break.
    async fn ssh_config(
        &self,
        vagrant: &Vagrant,
        site: &MachineSite,
        machine: &Machine,
    ) -> Result<String, MachineError>;

    /// Why the machines lack a capability, or `None` if they have it.
    async fn lacks(&self, _capability: Capability) -> Option<Problem> {
        None
    }

    /// Reads the state of a machine. The proof must change when the machine is restarted.
    async fn state(&self, id: &str) -> Result<PowerReport, MachineError>;

    /// Switches a machine.
    async fn switch(&self, id: &str, to: Switch) -> Result<(), MachineError>;

    /// Plugs in or pulls the cable of a machine's private network.
    async fn set_link(&self, id: &str, network: Ipv4Net, up: bool) -> Result<(), MachineError>;

    /// Reads whether the cable of a machine's private network is plugged in.
    async fn link(&self, id: &str, network: Ipv4Net) -> Result<Link, MachineError>;

    /// Cuts the power to a machine that it has created: no more packets reach `network`, and unsynced
    /// data is lost. Returns the proof, if that takes more than switching the machine off.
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

    /// Keeps a machine that it has created from answering on `network` while it is paused, or lets
    /// it answer again. A paused virtual machine is silent anyway.
    async fn set_silent(
        &self,
        _id: &str,
        _network: Ipv4Net,
        _silent: bool,
    ) -> Result<(), MachineError> {
        Ok(())
    }

    /// The directory of this host with the disks of its machines, unless it cannot be found.
    async fn storage(&self) -> Option<PathBuf>;

    /// Lists what exists with this prefix.
    async fn list(&self, prefix: &str) -> Result<Vec<String>, MachineError>;

    /// Removes everything with this prefix.
    async fn remove(&self, prefix: &str) -> Result<(), MachineError>;

    /// How to restore settings of this host that Quorate could not restore after it removed the
    /// last machine.
    async fn unrestored(&self) -> Option<String> {
        None
    }
}

/// What can be done to the power of a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Switch {
    /// Powers the machine on.
    On,
    /// Cuts the power.
    Off,
    /// Freezes it.
    Pause,
    /// Lets it continue.
    Resume,
}

/// A kind of object that a provider creates, such as networks. The names start with the run's
/// prefix.
#[derive(Debug)]
pub(super) struct ResourceKind {
    /// The name of this kind.
    pub(super) what: &'static str,
    /// Prints one per line, with the name first.
    pub(super) list: Command,
    /// Removes these. All commands run, even if one of them fails.
    pub(super) remove: fn(&[String]) -> Vec<Command>,
}

impl ResourceKind {
    pub(super) async fn names(&self, prefix: &str) -> Result<Vec<String>, MachineError> {
        match self.list.clone().output().await {
            Ok(output) => {
                // VBoxManage prints names in quotes.
                let names = output
                    .stdout
                    .lines()
                    .filter_map(|line| line.split([' ', '"']).find(|word| !word.is_empty()));
                // The name of one run may be the start of another's.
                let is_meant = |name: &&str| {
                    let rest = name.strip_prefix(prefix);
                    rest.is_some_and(|rest| {
                        prefix.ends_with('-') || rest.is_empty() || rest.starts_with(['-', '_'])
                    })
                };
                Ok(names.filter(is_meant).map(str::to_owned).collect())
            }
            // Without the provider's tool, there are none.
            Err(ProcessError::Start { program, .. }) if !is_on_path(&program) => Ok(Vec::new()),
            // There are no volumes either.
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
            // Some errors are harmless, for example if an inactive network cannot be stopped. Fail
            // only if something is left.
            Some(error) if !self.names(prefix).await?.is_empty() => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Lists the objects of all kinds.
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
