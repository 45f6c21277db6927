//! The machines of a cluster that somebody else built.

use std::collections::BTreeMap;
use std::path::PathBuf;

use tokio::sync::OnceCell;
use tokio_util::sync::CancellationToken;

use super::MachineError;
use super::capability::Capability;
use super::commands::Commands;
use super::power::{Power, State};
use super::{interruptible, providers, vagrant};
use crate::model::{Attachment, Handle, Login, MachineName};
use crate::problem::Problem;
use crate::process::Command;

/// The machines of a cluster that somebody else built.
#[derive(Debug)]
pub(crate) struct Attached {
    /// The folder with the user's Vagrantfile.
    vagrant: PathBuf,
    /// How to log in to all machines of Vagrant: asking about all takes as long as asking about one. Empty if one of them is off.
    logins: OnceCell<String>,
    machines: BTreeMap<MachineName, Switch>,
}

/// How to log in to a machine, and what switches it.
#[derive(Debug)]
struct Switch {
    login: Login,
    power: Box<dyn Power>,
    /// The machine's id for `power`.
    id: String,
}

impl Attached {
    /// Finds out what switches each machine.
    pub(crate) fn new(attachment: &Attachment) -> Result<Self, MachineError> {
        let created = vagrant::created(&attachment.vagrant);
        let switch = |(name, Handle { login, power }): (&MachineName, &Handle)| {
            let (id, provider) = match login {
                Login::Ssh(_) => (name.to_string(), None),
                Login::Vagrant(machine) => {
                    let (provider, id) = created.get(machine).ok_or_else(|| {
                        let folder = attachment.vagrant.display();
                        let problem = format!("Vagrant has not created the machine `{machine}` in {folder}");
                        MachineError::new(problem, "run `vagrant up` there, or correct `vagrant` in the cluster file")
                    })?;
                    (id.clone(), providers::by_name(provider).ok())
                }
            };
            let power: Box<dyn Power> = match (power, provider) {
                (None, Some(provider)) => provider,
                (commands, _) => Box::new(Commands(commands.clone())),
            };
            Ok((name.clone(), Switch { login: login.clone(), power, id }))
        };
        let machines = attachment.handles.iter().map(switch).collect::<Result<_, MachineError>>()?;
        Ok(Self { vagrant: attachment.vagrant.clone(), logins: OnceCell::new(), machines })
    }

    /// Which of these machines lack a capability, and why.
    pub(crate) async fn lack(
        &self,
        capability: Capability,
        machines: impl IntoIterator<Item = &MachineName>,
    ) -> Option<Problem> {
        let (mut names, mut lacks) = (Vec::new(), None);
        for machine in machines {
            let missing = self.machines.get(machine)?.power.lacks(capability).await;
            names.extend(missing.is_some().then(|| machine.clone()));
            lacks = lacks.or(missing);
        }
        let Problem { what, fix } = lacks?;
        Some(Problem::new(format!("{what} ({})", MachineName::list(&names)), fix))
    }

    /// Fails if a machine is off, because logging in to it would only time out.
    pub(crate) async fn all_run(&self, cancel: &CancellationToken) -> Result<(), MachineError> {
        for (name, Switch { power, id, .. }) in &self.machines {
            let state = interruptible(cancel, power.state(id)).await?.state;
            if state != State::Running {
                let fix = "start it, or remove it from the cluster file";
                return Err(MachineError::new(format!("{name} is {state}"), fix));
            }
        }
        Ok(())
    }

    pub(super) fn switch(&self, name: &MachineName) -> Option<(&dyn Power, String)> {
        self.machines.get(name).map(|machine| (machine.power.as_ref(), machine.id.clone()))
    }

    /// The OpenSSH configuration of a running machine. `changed`: the earlier one no longer works.
    pub(super) async fn ssh_config(&self, name: &MachineName, changed: bool) -> Result<String, MachineError> {
        let config = match &self.machines[name].login {
            Login::Vagrant(machine) => {
                let all = async || vagrant::ssh_config(&self.vagrant, None).await.unwrap_or_default();
                match host(self.logins.get_or_init(all).await, machine) {
                    Some(config) if !changed => config,
                    _ => vagrant::ssh_config(&self.vagrant, Some(machine)).await?,
                }
            }
            Login::Ssh(destination) => resolve(destination).await?,
        };
        // The first line names the host as Vagrant or the user does.
        let options = config.lines().filter(|line| !line.trim_start().to_lowercase().starts_with("host "));
        Ok([format!("Host {name}")].into_iter().chain(options.map(str::to_owned)).map(|line| line + "\n").collect())
    }
}

/// The lines about one host of an OpenSSH configuration as Vagrant prints it.
fn host(config: &str, name: &str) -> Option<String> {
    let (_, options) = config.split_once(&format!("Host {name}\n"))?;
    Some(options.split("\nHost ").next()?.to_owned())
}

/// The options with which the user's own OpenSSH configuration connects to a destination.
async fn resolve(destination: &str) -> Result<String, MachineError> {
    const KEPT: [&str; 8] =
        ["hostname", "user", "port", "identityfile", "identitiesonly", "identityagent", "proxyjump", "proxycommand"];
    let printed = Command::new("ssh").args(["-G", destination]).output().await?.stdout;
    let is_kept = |line: &&str| line.split_once(' ').is_some_and(|(option, _)| KEPT.contains(&option));
    Ok(printed.lines().filter(is_kept).map(|line| format!("  {line}\n")).collect())
}
