//! Implements [`Power`] for the machines of an existing cluster, using either their Vagrant
//! provider or the `power` commands in the cluster file.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use async_trait::async_trait;
use ipnet::Ipv4Net;
use quorate_model::problem::Problem;
use quorate_model::{Attachment, Login, Machine, MachineAccess, MachineName, State};
use quorate_remote::capability::Capability;
use quorate_remote::error::{MachineError, interruptible};
use quorate_remote::power::{Link, Power, PowerCutBarrier, PowerReport};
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
    /// The cluster's private network.
    network: Ipv4Net,
    machines: BTreeMap<MachineName, MachineControl>,
}

/// How to log in to one machine and control its power.
#[derive(Debug)]
struct MachineControl {
    login: Login,
    power: Backend,
    /// The ID that the `power` backend uses for the machine.
    id: String,
}

#[derive(Debug)]
enum Backend {
    Provider(Box<dyn Provider>),
    Commands(Commands),
}

impl ExistingMachines {
    /// Selects a power backend for each machine. `power` commands take precedence over the Vagrant
    /// provider. Fails if the cluster file names a Vagrant machine that has not been created.
    pub fn new(attachment: &Attachment, network: Ipv4Net) -> Result<Self, MachineError> {
        let created = vagrant::created(&attachment.vagrant);
        let switch = |(name, MachineAccess { login, power }): (&MachineName, &MachineAccess)| {
            let (id, provider) = match login {
                Login::Ssh(_) => (name.to_string(), None),
                Login::Vagrant(machine) => {
                    let (provider, id) = created.get(machine).ok_or_else(|| {
                        let directory = attachment.vagrant.display();
                        let problem = format!(
                            "Vagrant has not created the machine `{machine}` in {directory}"
                        );
                        MachineError::new(
                            problem,
                            "run `vagrant up` in that directory, or correct `vagrant` in the \
                             cluster file",
                        )
                    })?;
                    (id.clone(), providers::by_name(provider).ok())
                }
            };
            let power = match (power, provider) {
                (None, Some(provider)) => Backend::Provider(provider),
                (commands, _) => Backend::Commands(Commands(commands.clone())),
            };
            Ok((
                name.clone(),
                MachineControl {
                    login: login.clone(),
                    power,
                    id,
                },
            ))
        };
        let machines = attachment
            .handles
            .iter()
            .map(switch)
            .collect::<Result<_, MachineError>>()?;
        Ok(Self {
            vagrant: attachment.vagrant.clone(),
            logins: OnceCell::new(),
            network,
            machines,
        })
    }

    /// Returns a machine's provider and provider ID. Fails for machines controlled by `power`
    /// commands, which can only be switched off and on.
    fn provider(&self, machine: &MachineName) -> Result<(&dyn Provider, &str), Problem> {
        let MachineControl { power, id, .. } = &self.machines[machine];
        match power {
            Backend::Provider(provider) => Ok((provider.as_ref(), id.as_str())),
            Backend::Commands(_) => Err(commands::unsupported(
                "pause or unplug this machine",
                "use `kill` or `partition`",
            )),
        }
    }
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
            let missing = match &self.machines.get(machine)?.power {
                Backend::Provider(provider) => provider.why_unsupported(capability).await,
                Backend::Commands(commands) => commands.why_unsupported(capability),
            };
            if missing.is_some() {
                names.push(machine.clone());
            }
            lacks = lacks.or(missing);
        }
        let Problem { message: what, fix } = lacks?;
        Some(Problem::new(
            format!("{what} ({})", MachineName::list(&names)),
            fix,
        ))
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
            Login::Vagrant(machine) => {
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
            Login::Ssh(destination) => {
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
        let MachineControl { power, id, .. } = &self.machines[machine];
        match power {
            Backend::Provider(provider) => provider.state(id).await,
            Backend::Commands(commands) => commands.state(id).await,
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
        let MachineControl { power, id, .. } = &self.machines[machine];
        match power {
            Backend::Provider(provider) => {
                interruptible(cancel, provider.switch(id, Switch::On)).await
            }
            Backend::Commands(commands) => interruptible(cancel, commands.on(id)).await,
        }
    }

    async fn kill(
        &self,
        machine: &MachineName,
        together: PowerCutBarrier,
    ) -> Result<Option<String>, MachineError> {
        together.ready().await;
        let MachineControl { power, id, .. } = &self.machines[machine];
        match power {
            Backend::Provider(provider) => provider.switch(id, Switch::Off).await?,
            Backend::Commands(commands) => commands.off(id).await?,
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
        provider.set_link(id, self.network, up).await
    }

    async fn link(&self, machine: &MachineName) -> Result<Link, MachineError> {
        let (provider, id) = self.provider(machine)?;
        provider.link(id, self.network).await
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
