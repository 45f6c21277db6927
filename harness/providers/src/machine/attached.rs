//! The machines of a cluster that somebody else built.

use std::collections::BTreeMap;
use std::path::PathBuf;

use quorate_model::problem::Problem;
use quorate_model::{Attachment, Login, MachineAccess, MachineName, State};
use tokio::sync::OnceCell;
use tokio_util::sync::CancellationToken;

use super::capability::Capability;
use super::commands::Commands;
use super::power::Power;
use super::ssh::HostKeys;
use super::{MachineError, interruptible, providers, vagrant};
use crate::process::Command;

/// The machines of a cluster that somebody else built.
#[derive(Debug)]
pub struct AttachedMachines {
    /// The folder with the user's Vagrantfile.
    vagrant: PathBuf,
    /// How to log in to all machines of Vagrant: asking about all takes as long as asking about
    /// one. Empty if one of them is off.
    logins: OnceCell<String>,
    machines: BTreeMap<MachineName, MachineControl>,
}

/// How to log in to a machine, and what switches it.
#[derive(Debug)]
struct MachineControl {
    login: Login,
    power: Box<dyn Power>,
    /// The machine's id for `power`.
    id: String,
}

impl AttachedMachines {
    /// Finds out what switches each machine.
    pub fn new(attachment: &Attachment) -> Result<Self, MachineError> {
        let created = vagrant::created(&attachment.vagrant);
        let switch = |(name, MachineAccess { login, power }): (&MachineName, &MachineAccess)| {
            let (id, provider) = match login {
                Login::Ssh(_) => (name.to_string(), None),
                Login::Vagrant(machine) => {
                    let (provider, id) = created.get(machine).ok_or_else(|| {
                        let folder = attachment.vagrant.display();
                        let problem =
                            format!("Vagrant has not created the machine `{machine}` in {folder}");
                        MachineError::new(
                            problem,
                            "run `vagrant up` there, or correct `vagrant` in the cluster file",
                        )
                    })?;
                    (id.clone(), providers::by_name(provider).ok())
                }
            };
            let power: Box<dyn Power> = match (power, provider) {
                (None, Some(provider)) => provider,
                (commands, _) => Box::new(Commands(commands.clone())),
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
            machines,
        })
    }

    /// Which of these machines lack a capability, and why.
    pub async fn lack(
        &self,
        capability: Capability,
        machines: impl IntoIterator<Item = &MachineName>,
    ) -> Option<Problem> {
        let mut names = Vec::new();
        let mut lacks = None;
        for machine in machines {
            let missing = self.machines.get(machine)?.power.lacks(capability).await;
            names.extend(missing.is_some().then(|| machine.clone()));
            lacks = lacks.or(missing);
        }
        let Problem { what, fix } = lacks?;
        Some(Problem::new(
            format!("{what} ({})", MachineName::list(&names)),
            fix,
        ))
    }

    /// Fails if a machine is off, because logging in to it would only time out.
    pub async fn all_run(&self, cancel: &CancellationToken) -> Result<(), MachineError> {
        for (name, MachineControl { power, id, .. }) in &self.machines {
            let state = interruptible(cancel, power.state(id)).await?.state;
            if state != State::Running {
                let fix = "start it, or remove it from the cluster file";
                return Err(MachineError::new(format!("{name} is {state}"), fix));
            }
        }
        Ok(())
    }

    pub(super) fn switch(&self, name: &MachineName) -> Option<(&dyn Power, String)> {
        self.machines
            .get(name)
            .map(|machine| (machine.power.as_ref(), machine.id.clone()))
    }

    /// The OpenSSH configuration of a running machine. `changed`: the earlier one no longer works.
    pub(super) async fn ssh_config(
        &self,
        name: &MachineName,
        changed: bool,
    ) -> Result<(String, HostKeys), MachineError> {
        let (config, host_keys) = match &self.machines[name].login {
            Login::Vagrant(machine) => {
                let all = async || {
                    vagrant::ssh_config(&self.vagrant, None)
                        .await
                        .unwrap_or_default()
                };
                let config = match host(self.logins.get_or_init(all).await, machine) {
                    Some(config) if !changed => config,
                    _ => vagrant::ssh_config(&self.vagrant, Some(machine)).await?,
                };
                let host_keys = host_keys_of_vagrant(&config);
                (config, host_keys)
            }
            Login::Ssh(destination) => (
                resolve(Command::new("ssh"), destination).await?,
                HostKeys::Configured,
            ),
        };
        // The first line names the host as Vagrant or the user does.
        let options = config
            .lines()
            .filter(|line| !line.trim_start().to_lowercase().starts_with("host "));
        let lines = [format!("Host {name}")]
            .into_iter()
            .chain(options.map(str::to_owned));
        Ok((lines.map(|line| line + "\n").collect(), host_keys))
    }
}

/// The lines about one host of an OpenSSH configuration as Vagrant prints it.
fn host(config: &str, name: &str) -> Option<String> {
    let (_, options) = config.split_once(&format!("Host {name}\n"))?;
    Some(options.split("\nHost ").next()?.to_owned())
}

/// Vagrant accepts any host key unless the Vagrantfile sets `config.ssh.verify_host_key`.
fn host_keys_of_vagrant(config: &str) -> HostKeys {
    if config.contains("UserKnownHostsFile /dev/null") {
        HostKeys::FirstSeen
    } else {
        HostKeys::Configured
    }
}

/// The options of the user's that say where to connect, and as whom.
const LOGIN: [&str; 7] = [
    "hostname",
    "user",
    "port",
    "identityfile",
    "identitiesonly",
    "identityagent",
    "proxycommand",
];
/// The options of the user's that say which host keys to accept.
const HOST_KEYS: [&str; 13] = [
    "casignaturealgorithms",
    "checkhostip",
    "globalknownhostsfile",
    "hashknownhosts",
    "hostkeyalgorithms",
    "hostkeyalias",
    "knownhostscommand",
    "nohostauthenticationforlocalhost",
    "requiredrsasize",
    "revokedhostkeys",
    "stricthostkeychecking",
    "userknownhostsfile",
    "verifyhostkeydns",
];

/// The options with which the user's own `ssh` connects to a destination.
async fn resolve(ssh: Command, destination: &str) -> Result<String, MachineError> {
    let printed = ssh.args(["-G", "--", destination]).output().await?.stdout;
    let defaults = Command::new("ssh")
        .args(["-F", "/dev/null", "-G", "--", destination])
        .output()
        .await?
        .stdout;
    let kept = printed
        .lines()
        .filter_map(|line| match line.split_once(' ')? {
            ("proxyjump", hosts) => Some(jump(hosts)),
            (option, _) if LOGIN.contains(&option) => Some(line.to_owned()),
            // A default that is written down can act differently: ssh then no longer prefers the
            // type of the key that it knows.
            (option, _)
                if HOST_KEYS.contains(&option)
                    && !defaults.lines().any(|default| default == line) =>
            {
                Some(line.to_owned())
            }
            _ => None,
        });
    Ok(kept.map(|line| format!("  {line}\n")).collect())
}

/// Replaces `ProxyJump`, which would log in to the jump hosts with Quorate's configuration instead
/// of the user's.
fn jump(hosts: &str) -> String {
    let (before, last) = match hosts.rsplit_once(',') {
        Some((before, last)) => (format!("-J '{before}' "), last),
        None => (String::new(), hosts),
    };
    format!(
        "proxycommand ssh -o BatchMode=yes {before}-W '[%h]:%p' 'ssh://{}'",
        last.trim_start_matches("ssh://")
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::ssh::Ssh;

    /// The options with which a `run` step logs in to `m1`, if the user has this configuration for
    /// it.
    async fn effective(config: &str) -> String {
        let temp = tempfile::tempdir().unwrap();
        let folder = temp.path();
        std::fs::write(
            folder.join("users"),
            format!("Host theirs\nHostName 10.0.0.1\n{config}"),
        )
        .unwrap();
        let options = resolve(
            Command::new("ssh").arg("-F").arg(folder.join("users")),
            "theirs",
        )
        .await
        .unwrap();
        Ssh::new("m1", folder, folder)
            .configure(&options, HostKeys::Configured)
            .unwrap();
        Ssh::new("a-vagrant-machine", folder, folder)
            .configure("", HostKeys::FirstSeen)
            .unwrap();
        std::fs::write(
            folder.join("all"),
            format!("Include {}/*.conf\n", folder.display()),
        )
        .unwrap();
        Command::new("ssh")
            .arg("-F")
            .arg(folder.join("all"))
            .args(["-G", "m1"])
            .output()
            .await
            .unwrap()
            .stdout
    }

    #[tokio::test]
    async fn a_login_of_the_user_keeps_the_host_keys_and_the_policy_of_the_user() {
        let options = [
            "stricthostkeychecking true",
            "userknownhostsfile /keys/one /keys/two",
            "globalknownhostsfile /keys/all",
            "hostkeyalias lab",
            "hostkeyalgorithms ssh-ed25519",
            "revokedhostkeys /keys/revoked",
        ];
        let effective = effective(&options.join("\n")).await;
        for option in options {
            assert!(
                effective.lines().any(|line| line == option),
                "{option} is missing in\n{effective}"
            );
        }
    }

    #[tokio::test]
    async fn by_default_a_machine_must_be_in_the_known_hosts_of_the_user() {
        let effective = effective("ForwardAgent yes").await;
        for option in [
            "stricthostkeychecking ask\n",
            "/.ssh/known_hosts ",
            "forwardagent no\n",
        ] {
            assert!(
                effective.contains(option),
                "{option} is missing in\n{effective}"
            );
        }
    }

    #[tokio::test]
    async fn jump_hosts_are_reached_with_the_configuration_of_the_user() {
        let effective = effective("ProxyJump outer,me@inner:2222").await;
        let command =
            "proxycommand ssh -o BatchMode=yes -J 'outer' -W '[%h]:%p' 'ssh://me@inner:2222'\n";
        assert!(effective.contains(command), "{effective}");
    }

    #[test]
    fn a_vagrantfile_that_verifies_host_keys_is_obeyed() {
        let unchecked = "  UserKnownHostsFile /dev/null\n  StrictHostKeyChecking no\n";
        assert_eq!(host_keys_of_vagrant(unchecked), HostKeys::FirstSeen);
        assert_eq!(
            host_keys_of_vagrant("  HostName 127.0.0.1\n"),
            HostKeys::Configured
        );
    }
}
