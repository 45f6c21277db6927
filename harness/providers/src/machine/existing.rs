//! Implements [`Power`] for the machines of an existing cluster, using either their Vagrant
//! provider or the `power` commands in the cluster file.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use async_trait::async_trait;
use ipnet::Ipv4Net;
use quorate_model::problem::Problem;
use quorate_model::{Attachment, Cluster, Login, Machine, MachineAccess, MachineName, State};
use quorate_remote::capability::Capability;
use quorate_remote::error::{MachineError, interruptible};
use quorate_remote::power::{Link, Power, PowerCutBarrier, PowerReport};
use quorate_remote::process::Command;
use quorate_remote::ssh::{self, HostKeys, Ssh};
use tokio::sync::OnceCell;
use tokio_util::sync::CancellationToken;

use super::commands::{self, Commands};
use super::provider::{Provider, Switch};
use super::{providers, vagrant};

/// Timeout for reconnecting with the previous ssh configuration before generating a new one.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(15);

/// The machines of an existing cluster.
#[derive(Debug)]
pub struct ExistingMachines {
    /// The directory with the user's Vagrantfile.
    vagrant: PathBuf,
    /// Cached `vagrant ssh-config` output for all machines, which takes no longer to get than the
    /// output for one. Empty if any machine was off.
    logins: OnceCell<String>,
    /// The cluster's private network, if the cluster file names one.
    network: Option<Ipv4Net>,
    machines: BTreeMap<MachineName, MachineControl>,
}

/// How to log in to one machine and control its power.
#[derive(Debug)]
struct MachineControl {
    login: Option<Login>,
    power: Backend,
}

#[derive(Debug)]
enum Backend {
    /// A Vagrant provider, and the ID that it uses for the machine.
    Provider(Box<dyn Provider>, String),
    Commands(Commands),
}

impl ExistingMachines {
    /// Selects a power backend for each machine. `power` commands take precedence over the Vagrant
    /// provider. Fails if the cluster file names a Vagrant machine that has not been created.
    pub fn new(attachment: &Attachment, cluster: &Cluster) -> Result<Self, MachineError> {
        let created = vagrant::created(&attachment.vagrant);
        let mut machines = BTreeMap::new();
        for (name, MachineAccess { login, id, power }) in &attachment.handles {
            let (default_id, provider) = match login {
                Some(Login::Vagrant(machine)) => {
                    let found = created.get(machine);
                    let (provider, id) = found.ok_or_else(|| not_created(machine, attachment))?;
                    (id.clone(), providers::by_name(provider).ok())
                }
                Some(Login::Ssh(_)) | None => (name.to_string(), None),
            };
            let power = match (power, provider) {
                (None, Some(provider)) => Backend::Provider(provider, default_id),
                (commands, _) => Backend::Commands(Commands::new(
                    commands.clone(),
                    &cluster.machines[name],
                    id.clone().unwrap_or(default_id),
                )),
            };
            let login = login.clone();
            machines.insert(name.clone(), MachineControl { login, power });
        }
        Ok(Self {
            vagrant: attachment.vagrant.clone(),
            logins: OnceCell::new(),
            network: cluster.shared_network(),
            machines,
        })
    }

    /// Returns a machine's provider and provider ID. Fails for machines controlled by `power`
    /// commands, which can only be switched off and on.
    fn provider(&self, machine: &MachineName) -> Result<(&dyn Provider, &str), Problem> {
        match &self.machines[machine].power {
            Backend::Provider(provider, id) => Ok((provider.as_ref(), id)),
            Backend::Commands(_) => Err(commands::unsupported(
                "pause or unplug this machine",
                "use `kill` or `partition`",
            )),
        }
    }

    /// Returns the network whose cable `isolate` unplugs.
    fn network(&self) -> Result<Ipv4Net, Problem> {
        self.network.ok_or_else(|| {
            Problem::new(
                "Quorate does not know which network to unplug",
                "add `network` to the cluster file",
            )
        })
    }
}

fn not_created(machine: &str, attachment: &Attachment) -> MachineError {
    let directory = attachment.vagrant.display();
    MachineError::new(
        format!("Vagrant has not created the machine `{machine}` in {directory}"),
        "run `vagrant up` in that directory, or correct `vagrant` in the cluster file",
    )
}

#[async_trait]
impl Power for ExistingMachines {
    async fn why_unsupported(
        &self,
        machines: &[MachineName],
        capability: Capability,
    ) -> Option<Problem> {
        let mut names = Vec::new();
        let mut lacks = None;
        for machine in machines {
            let MachineControl { login, power } = self.machines.get(machine)?;
            let missing = match (power, capability) {
                (Backend::Provider(..), Capability::Cable) if self.network.is_none() => {
                    self.network().err()
                }
                (Backend::Provider(provider, _), _) => provider.why_unsupported(capability).await,
                // Only a login can make a machine restart by itself.
                (Backend::Commands(commands), Capability::Restart) if login.is_none() => {
                    commands.why_unsupported(Capability::Power)
                }
                (Backend::Commands(commands), _) => commands.why_unsupported(capability),
            };
            if missing.is_some() {
                names.push(machine.clone());
            }
            lacks = lacks.or(missing);
        }
        let Problem { message: what, fix } = lacks?;
        Some(Problem::new(format!("{what} ({})", names.join(", ")), fix))
    }

    async fn ssh_config(
        &self,
        machine: &Machine,
        current: &Ssh,
    ) -> Result<Option<(String, HostKeys)>, MachineError> {
        // `vagrant ssh-config` takes seconds and its output rarely changes, so try the old one
        // first.
        let was_configured = current.is_configured();
        if was_configured
            && current
                .wait(RECONNECT_TIMEOUT, &CancellationToken::new())
                .await
                .is_ok()
        {
            return Ok(None);
        }
        let name = &machine.name;
        let (config, host_keys) = match &self.machines[name].login {
            None => return Err(MachineError(format!("{name} has no login"))),
            Some(Login::Vagrant(machine)) => {
                let all = || async {
                    vagrant::ssh_config(&self.vagrant, None)
                        .await
                        .unwrap_or_default()
                };
                let config = match host(self.logins.get_or_init(all).await, machine) {
                    Some(config) if !was_configured => config,
                    _ => vagrant::ssh_config(&self.vagrant, Some(machine)).await?,
                };
                let host_keys = vagrant_host_keys(&config);
                (config, host_keys)
            }
            Some(Login::Ssh(destination)) => {
                (ssh::user_options(destination).await?, HostKeys::Configured)
            }
        };
        // Replace the original `Host` line with Quorate's name for the machine.
        let options = config
            .lines()
            .filter(|line| !line.trim_start().to_lowercase().starts_with("host "));
        let lines = [format!("Host {name}")]
            .into_iter()
            .chain(options.map(str::to_owned));
        Ok(Some((lines.map(|line| line + "\n").collect(), host_keys)))
    }

    async fn state(&self, machine: &MachineName) -> Result<PowerReport, MachineError> {
        match &self.machines[machine].power {
            Backend::Provider(provider, id) => provider.state(id).await,
            Backend::Commands(commands) => commands.state().await,
        }
    }

    async fn start(
        &self,
        machine: &MachineName,
        cancel: &CancellationToken,
    ) -> Result<(), MachineError> {
        let report = interruptible(cancel, self.state(machine)).await;
        if report.is_ok_and(|report| report.state == State::Running) {
            return Ok(());
        }
        self.force_start(machine, cancel).await
    }

    async fn force_start(
        &self,
        machine: &MachineName,
        cancel: &CancellationToken,
    ) -> Result<(), MachineError> {
        match &self.machines[machine].power {
            Backend::Provider(provider, id) => {
                interruptible(cancel, provider.switch(id, Switch::On)).await
            }
            Backend::Commands(commands) => interruptible(cancel, commands.on()).await,
        }
    }

    fn shutdown_command(&self, machine: &MachineName) -> Option<Command> {
        match &self.machines[machine].power {
            Backend::Provider(..) => None,
            Backend::Commands(commands) => commands.shutdown(),
        }
    }

    async fn kill(
        &self,
        machine: &MachineName,
        together: PowerCutBarrier,
    ) -> Result<Option<String>, MachineError> {
        together.ready().await;
        match &self.machines[machine].power {
            Backend::Provider(provider, id) => provider.switch(id, Switch::Off).await?,
            Backend::Commands(commands) => commands.off().await?,
        }
        Ok(None)
    }

    async fn set_paused(
        &self,
        machine: &MachineName,
        paused: bool,
        cancel: &CancellationToken,
    ) -> Result<(), MachineError> {
        let (provider, id) = self.provider(machine)?;
        let to = if paused {
            Switch::Pause
        } else {
            Switch::Resume
        };
        interruptible(cancel, provider.switch(id, to)).await
    }

    async fn set_link(&self, machine: &MachineName, up: bool) -> Result<(), MachineError> {
        let (provider, id) = self.provider(machine)?;
        provider.set_link(id, self.network()?, up).await
    }

    async fn link(&self, machine: &MachineName) -> Result<Link, MachineError> {
        let (provider, id) = self.provider(machine)?;
        provider.link(id, self.network()?).await
    }
}

/// Extracts the options for host `name` from `vagrant ssh-config` output.
fn host(config: &str, name: &str) -> Option<String> {
    let (_, options) = config.split_once(&format!("Host {name}\n"))?;
    Some(options.split("\nHost ").next()?.to_owned())
}

/// Vagrant accepts any host key unless the Vagrantfile sets `config.ssh.verify_host_key`.
fn vagrant_host_keys(config: &str) -> HostKeys {
    if config.contains("UserKnownHostsFile /dev/null") {
        HostKeys::FirstSeen
    } else {
        HostKeys::Configured
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vagrant_host_keys_respects_verify_host_key() {
        let unchecked = "  UserKnownHostsFile /dev/null\n  StrictHostKeyChecking no\n";
        assert_eq!(vagrant_host_keys(unchecked), HostKeys::FirstSeen);
        assert_eq!(
            vagrant_host_keys("  HostName 127.0.0.1\n"),
            HostKeys::Configured
        );
    }
}
