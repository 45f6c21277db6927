//! Controls the machines of a run: starts, stops, pauses and disconnects them, and runs commands
//! there.
//!
//! [`Fleet`] holds all machines of a run. Either Quorate has created them with Vagrant and a
//! [`Provider`], or somebody else has created them, and Quorate only switches them: see
//! [`AttachedMachines`].

pub mod approval;
pub mod attached;
pub mod capability;
pub mod clock;
mod commands;
pub mod disk;
mod docker;
pub mod doctor;
pub mod finding;
pub mod host;
pub mod libvirt;
mod memory;
pub mod network;
pub mod power;
pub mod provider;
pub mod providers;
pub mod setup;
pub mod site;
pub mod ssh;
mod tools;
pub mod vagrant;
mod virtualbox;
mod vm;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use attached::AttachedMachines;
use capability::Capability;
use clock::Clock;
use finding::Finding;
use jiff::Timestamp;
use power::{Link, Power, PowerCutBarrier, PowerReport, Switch};
use provider::Provider;
use quorate_model::event::EventKind;
use quorate_model::problem::Problem;
use quorate_model::record::Recorder;
use quorate_model::slowness::slowness;
use quorate_model::{Cluster, Login, Machine, MachineName, State};
use site::MachineSite;
use ssh::{HostKeys, Ssh, UNKNOWN_HOST_KEY};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;
use vagrant::Vagrant;

use crate::process::{Command, ProcessError};

/// How long a running machine may take to accept ssh connections.
const LOGIN: Duration = Duration::from_secs(120);
/// The time limit for logging in with the configuration that worked before.
const RETRY: Duration = Duration::from_secs(15);
/// How long a machine may then take to answer on the private network.
const NETWORK_TIMEOUT: Duration = Duration::from_secs(15);

/// Why something could not be done with machines or their provider, and how to fix it.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct MachineError(String);

impl MachineError {
    fn new(problem: impl Display, fix: impl Display) -> Self {
        Problem::new(problem, fix).into()
    }

    /// Fails if one of the findings blocks a run.
    fn check(findings: &[Finding]) -> Result<(), Self> {
        let blocking: Vec<String> = findings
            .iter()
            .filter(|it| it.blocks())
            .map(ToString::to_string)
            .collect();
        if blocking.is_empty() {
            Ok(())
        } else {
            Err(Self(blocking.join("\n")))
        }
    }
}

impl From<ProcessError> for MachineError {
    fn from(error: ProcessError) -> Self {
        Self(error.to_string())
    }
}

impl From<Problem> for MachineError {
    fn from(problem: Problem) -> Self {
        Self(problem.into())
    }
}

/// Waits for something that ends its programs when it is dropped.
async fn interruptible<T>(
    cancel: &CancellationToken,
    work: impl Future<Output = Result<T, MachineError>>,
) -> Result<T, MachineError> {
    cancel
        .run_until_cancelled(work)
        .await
        .unwrap_or_else(|| Err(MachineError("interrupted".to_owned())))
}

/// For `map_err`: adds the action that failed.
fn cannot<E: Display>(action: impl Display) -> impl FnOnce(E) -> MachineError {
    move |error| MachineError(format!("cannot {action}: {error}"))
}

/// How the machines that a run has created are controlled.
#[derive(Debug)]
pub struct BuiltMachines {
    /// The provider of the machines.
    pub provider: Box<dyn Provider>,
    /// Where they are.
    pub site: MachineSite,
    vagrant: Vagrant,
}

#[derive(Debug)]
enum Control {
    Built(BuiltMachines),
    Attached(AttachedMachines),
}

/// The machines of a run.
#[derive(Debug)]
pub struct Fleet {
    control: Control,
    cluster: Cluster,
    /// The folder for the OpenSSH configurations.
    logins: PathBuf,
    sockets: PathBuf,
    connections: Mutex<BTreeMap<MachineName, Ssh>>,
    /// When the state of each machine was last recorded.
    recorded: Mutex<BTreeMap<MachineName, Timestamp>>,
    recorder: Recorder,
}

impl Fleet {
    /// The machines of `topology` that a run creates or has created. `sockets` is a folder with a
    /// short path.
    pub fn built(
        provider: Box<dyn Provider>,
        site: MachineSite,
        cluster: &Cluster,
        sockets: PathBuf,
        recorder: Recorder,
    ) -> Self {
        let vagrant = Vagrant::new(
            site.folder.join("vagrant"),
            provider.name(),
            site.log.clone(),
        );
        let logins = site.folder.join("ssh");
        Self::new(
            Control::Built(BuiltMachines {
                provider,
                site,
                vagrant,
            }),
            cluster,
            logins,
            sockets,
            recorder,
        )
    }

    /// The machines of `topology`, which somebody else has created. `folder` is the run's folder.
    pub fn attached(
        attached: AttachedMachines,
        cluster: &Cluster,
        folder: &Path,
        sockets: PathBuf,
        recorder: Recorder,
    ) -> Self {
        Self::new(
            Control::Attached(attached),
            cluster,
            folder.join("ssh"),
            sockets,
            recorder,
        )
    }

    fn new(
        control: Control,
        cluster: &Cluster,
        logins: PathBuf,
        sockets: PathBuf,
        recorder: Recorder,
    ) -> Self {
        let cluster = cluster.clone();
        let connections = Mutex::default();
        let recorded = Mutex::default();
        Self {
            control,
            cluster,
            logins,
            sockets,
            connections,
            recorded,
            recorder,
        }
    }

    /// All machines, in the order of the topology.
    pub fn machines(&self) -> impl Iterator<Item = &Machine> {
        self.cluster.machines.values()
    }

    /// The machines with an etcd member.
    pub fn members(&self) -> impl Iterator<Item = &Machine> {
        self.cluster.members()
    }

    /// The address that moves between the balancers, if all of them are among these machines.
    pub fn virtual_address_of(&self, machines: &[MachineName]) -> Option<Ipv4Addr> {
        let mut balancers = self.cluster.balancers();
        let address = self
            .cluster
            .recipe()
            .and_then(|recipe| recipe.virtual_address);
        address.filter(|_| balancers.all(|balancer| machines.contains(&balancer.name)))
    }

    /// The machines that a run has created. Fails if somebody else has created them.
    pub fn as_built(&self) -> Result<&BuiltMachines, MachineError> {
        match &self.control {
            Control::Built(built) => Ok(built),
            Control::Attached(_) => Err(MachineError::new(
                "somebody else created the machines",
                "report this bug in Quorate",
            )),
        }
    }

    /// Whether a run has created the machines.
    pub fn is_built(&self) -> bool {
        matches!(self.control, Control::Built(_))
    }

    /// Whether a run has created the machines as containers.
    pub fn in_containers(&self) -> bool {
        self.as_built()
            .is_ok_and(|built| built.provider.name() == "docker")
    }

    /// The folder with the OpenSSH configuration of each machine, `NAME.conf`.
    pub fn logins(&self) -> &Path {
        &self.logins
    }

    /// Whether these machines have a capability.
    pub async fn can(
        &self,
        names: impl IntoIterator<Item = &MachineName>,
        capability: Capability,
    ) -> bool {
        let lacks = match &self.control {
            Control::Built(built) => built.provider.lacks(capability).await,
            Control::Attached(attached) => attached.lack(capability, names).await,
        };
        lacks.is_none()
    }

    /// How to log in to a machine that somebody else created.
    pub fn login(&self, name: &MachineName) -> Option<Login> {
        self.cluster
            .attachment()?
            .handles
            .get(name)
            .map(|handle| handle.login.clone())
    }

    /// A timeout for these machines, which is longer on a slow host.
    pub fn timeout(&self, normal: Duration) -> Duration {
        normal * slowness()
    }

    /// Creates and starts all machines, and connects to them.
    pub async fn up(&self, cancel: &CancellationToken) -> Result<(), MachineError> {
        let BuiltMachines {
            provider,
            site,
            vagrant,
        } = self.as_built()?;
        create_key(site, cancel)
            .await
            .map_err(cannot("create an ssh key"))?;
        if self.in_containers() {
            docker::fence::raise(site, self.cluster.allowed_egress()).await?;
        }
        let warning = provider
            .prepare(site, cancel)
            .await
            .map_err(cannot("prepare this host"))?;
        warning
            .into_iter()
            .for_each(|warning| self.recorder.notice(warning));
        let creation_failed = |error: ProcessError| {
            let reason = vagrant::reason(error.tail())
                .map(|reason| format!(" ({reason})"))
                .unwrap_or_default();
            cannot(format!("create the machines{reason}"))(error)
        };
        // A box does not declare its operating system, so boot one VM before creating the others.
        if !self.in_containers()
            && site.vm_box.is_custom()
            && let Some(first) = self.cluster.machines.keys().next()
        {
            vagrant
                .up(Some(first), cancel)
                .await
                .map_err(creation_failed)?;
            let ssh = self.connect_to(first, LOGIN, cancel).await?;
            let os_release = ssh.command(["cat", "/etc/os-release"]);
            vm::check_operating_system(&site.vm_box, &os_release.run_async(cancel).await?.stdout)?;
        }
        vagrant.up(None, cancel).await.map_err(creation_failed)?;
        self.connect(cancel).await?;
        self.wait_for_network(cancel).await
    }

    /// Raises the fence on this host again. A reload of the host's firewall may have removed it.
    pub async fn restore_fence(&self) -> Result<(), MachineError> {
        if self.in_containers() {
            docker::fence::load(&self.as_built()?.site).await?;
        }
        Ok(())
    }

    /// Connects to all machines, which must be running, and records their state.
    pub async fn connect(&self, cancel: &CancellationToken) -> Result<(), MachineError> {
        let connections = self.cluster.machines.keys().map(|name| async move {
            self.connect_to(name, LOGIN, cancel).await?;
            self.record_state(name, self.state(name, cancel).await?);
            Ok(())
        });
        futures::future::try_join_all(connections).await.map(drop)
    }

    /// Returns the connection to a running machine, and connects first if there is none. `limit` is
    /// the time to log in.
    pub async fn connect_to(
        &self,
        name: &MachineName,
        limit: Duration,
        cancel: &CancellationToken,
    ) -> Result<Ssh, MachineError> {
        let existing = self.connections().get(name).cloned();
        if let Some(ssh) = existing {
            return Ok(ssh);
        }
        let ssh = Ssh::new(name.as_str(), &self.logins, &self.sockets);
        // The user's Vagrant takes seconds to say how to log in, and this rarely changes.
        let known = matches!(self.control, Control::Attached(_)) && ssh.is_configured();
        if !(known && ssh.wait(RETRY, cancel).await.is_ok()) {
            let config = async {
                match &self.control {
                    Control::Built(BuiltMachines {
                        provider,
                        site,
                        vagrant,
                    }) => {
                        let config = provider
                            .ssh_config(vagrant, site, &self.cluster.machines[name])
                            .await?;
                        Ok((config, HostKeys::FirstSeen))
                    }
                    Control::Attached(attached) => attached.ssh_config(name, known).await,
                }
            };
            let (config, host_keys) = interruptible(cancel, config)
                .await
                .map_err(cannot(format!("find the address of {name}")))?;
            ssh.configure(&config, host_keys)
                .map_err(cannot(format!("write the ssh configuration of {name}")))?;
            ssh.wait(self.timeout(limit), cancel)
                .await
                .map_err(|error| {
                    if host_keys == HostKeys::Configured && error.mentions(UNKNOWN_HOST_KEY) {
                        let problem = format!(
                            "cannot log in to {name}: its host key is unknown or has changed"
                        );
                        return MachineError::new(
                            problem,
                            "log in once with `ssh`, and check the key that it shows",
                        );
                    }
                    cannot(format!("log in to {name}"))(error)
                })?;
        }
        self.connections().insert(name.clone(), ssh.clone());
        Ok(ssh)
    }

    /// The connection to a machine.
    pub fn ssh(&self, name: &MachineName) -> Result<Ssh, MachineError> {
        let ssh = self.connections().get(name).cloned();
        ssh.ok_or_else(|| {
            MachineError::new(
                format!("there is no ssh connection to {name}"),
                "see logs/vagrant.log of the run",
            )
        })
    }

    /// Closes the connections to all machines.
    pub async fn close(&self) {
        let connections = std::mem::take(&mut *self.connections());
        futures::future::join_all(connections.values().map(Ssh::close)).await;
    }

    /// Powers a machine on and connects to it.
    pub async fn start(
        &self,
        name: &MachineName,
        cancel: &CancellationToken,
    ) -> Result<(), MachineError> {
        let started = match &self.control {
            // Vagrant also prepares the network of the machine.
            Control::Built(built) => built
                .vagrant
                .up(Some(name), cancel)
                .await
                .map_err(MachineError::from),
            Control::Attached(_) => match self.state(name, cancel).await {
                Ok(PowerReport {
                    state: State::Running,
                    ..
                }) => Ok(()),
                _ => {
                    let (power, id) = self.switch(name)?;
                    interruptible(cancel, power.switch(&id, Switch::On)).await
                }
            },
        };
        started.map_err(cannot(format!("start {name}")))?;
        self.disconnect(name).await;
        self.connect_to(name, LOGIN, cancel).await.map(drop)
    }

    /// Shuts a machine down cleanly.
    pub async fn halt(
        &self,
        name: &MachineName,
        cancel: &CancellationToken,
    ) -> Result<(), MachineError> {
        // Docker would signal systemd directly, and kubelet only hears of a shutdown from logind.
        let grace = self.cluster.kubeadm().and_then(|it| it.shutdown_grace());
        let grace = grace.filter(|_| self.cluster.nodes().any(|node| node.name == *name));
        if let (Control::Built(built), None) = (&self.control, grace) {
            self.disconnect(name).await;
            return built
                .vagrant
                .halt(name, cancel)
                .await
                .map_err(cannot(format!("shut down {name}")));
        }
        let off = self
            .ssh(name)?
            .command(["systemctl", "poweroff"])
            .run_async(cancel)
            .await;
        // The connection may end before the command does.
        if let Err(error) = off {
            tracing::debug!(%error, "`systemctl poweroff` on {name}");
        }
        let stopped = async {
            while self.state(name, cancel).await?.state != State::Stopped {
                tokio::time::sleep(Duration::from_millis(500)).await;
            }
            Ok(())
        };
        let limit = self.timeout(vagrant::HALT_TIMEOUT) + grace.unwrap_or_default();
        let stopped = tokio::time::timeout(limit, stopped).await;
        self.disconnect(name).await;
        stopped.unwrap_or_else(|_| {
            let problem = format!(
                "cannot shut down {name}: it is still running after {} s",
                limit.as_secs()
            );
            Err(MachineError::new(
                problem,
                "look at its console: something keeps it from shutting down",
            ))
        })
    }

    /// Cuts the power to a machine. Returns the proof, if there is more than its new state.
    pub async fn kill(
        &self,
        name: &MachineName,
        together: PowerCutBarrier,
        cancel: &CancellationToken,
    ) -> Result<Option<String>, MachineError> {
        let (power, id) = self.switch(name)?;
        let cut = async {
            if let Control::Built(BuiltMachines { provider, site, .. }) = &self.control {
                return provider.cut_power(&id, site.network, together).await;
            }
            together.ready().await;
            power.switch(&id, Switch::Off).await.map(|()| None)
        };
        let proof = interruptible(cancel, Box::pin(cut))
            .await
            .map_err(cannot(format!("kill {name}")))?;
        self.disconnect(name).await;
        Ok(proof)
    }

    /// Freezes a machine.
    pub async fn pause(
        &self,
        name: &MachineName,
        cancel: &CancellationToken,
    ) -> Result<(), MachineError> {
        let (power, id) = self.switch(name)?;
        self.set_silent(&id, true).await?;
        let paused = interruptible(cancel, power.switch(&id, Switch::Pause)).await;
        if paused.is_err() {
            // If this fails too, the machine is paused after all, and `resume` does it.
            let _ = self.set_silent(&id, false).await;
        }
        paused.map_err(cannot(format!("pause {name}")))
    }

    async fn set_silent(&self, id: &str, silent: bool) -> Result<(), MachineError> {
        match &self.control {
            Control::Built(BuiltMachines { provider, site, .. }) => {
                provider.set_silent(id, site.network, silent).await
            }
            Control::Attached(_) => Ok(()),
        }
    }

    /// Lets a paused machine continue. Corrects the clock of a virtual machine, which may have
    /// stopped during the pause.
    pub async fn resume(
        &self,
        name: &MachineName,
        cancel: &CancellationToken,
    ) -> Result<(), MachineError> {
        let (power, id) = self.switch(name)?;
        interruptible(cancel, power.switch(&id, Switch::Resume))
            .await
            .map_err(cannot(format!("resume {name}")))?;
        self.set_silent(&id, false).await?;
        if self.can([name], Capability::OwnClock).await {
            let ssh = self.connect_to(name, LOGIN, cancel).await?;
            // The connection may not have survived the pause.
            ssh.wait(self.timeout(LOGIN), cancel)
                .await
                .map_err(cannot(format!("log in to {name}")))?;
            Clock::catch_up(&ssh, cancel)
                .await
                .map_err(cannot(format!("set the clock of {name}")))?;
        }
        Ok(())
    }

    /// Plugs in or pulls the cable of a machine's private network.
    pub async fn set_link(&self, name: &MachineName, up: bool) -> Result<(), MachineError> {
        let (power, id) = self.switch(name)?;
        // Not interruptible: the cable must not be pulled after the fault was reverted.
        let set = power.set_link(&id, self.cluster.network, up).await;
        set.map_err(cannot(format!(
            "{} the network cable of {name}",
            if up { "plug in" } else { "pull" }
        )))
    }

    /// Reads whether the cable of a machine's private network is plugged in.
    pub async fn link(
        &self,
        name: &MachineName,
        cancel: &CancellationToken,
    ) -> Result<Link, MachineError> {
        let (power, id) = self.switch(name)?;
        let link = interruptible(cancel, power.link(&id, self.cluster.network)).await;
        link.map_err(cannot(format!("check the network cable of {name}")))
    }

    /// Reads the clock of a machine.
    pub async fn clock(
        &self,
        name: &MachineName,
        cancel: &CancellationToken,
    ) -> Result<Clock, MachineError> {
        Clock::read(&self.ssh(name)?, cancel)
            .await
            .map_err(cannot(format!("read the clock of {name}")))
    }

    /// Reads the state of a machine.
    pub async fn state(
        &self,
        name: &MachineName,
        cancel: &CancellationToken,
    ) -> Result<PowerReport, MachineError> {
        let Ok((power, id)) = self.switch(name) else {
            return Ok(PowerReport::new(
                State::Absent,
                "Vagrant has not created it",
            ));
        };
        interruptible(cancel, power.state(&id))
            .await
            .map_err(cannot(format!("read the state of {name}")))
    }

    /// Records the state of a machine in the run's log.
    pub fn record_state(&self, name: &MachineName, observed: PowerReport) {
        let PowerReport {
            state,
            proof,
            since,
            ..
        } = observed;
        let mut recorded = self.recorded.lock().unwrap_or_else(PoisonError::into_inner);
        let before = recorded.insert(name.clone(), Timestamp::now());
        // Providers report when a machine was started, even if it has been paused since then.
        let since = since.filter(|since| before.is_none_or(|before| *since > before));
        self.recorder.record(EventKind::Machine {
            machine: name.to_string(),
            state,
            proof,
            since,
        });
    }

    /// Records the state of every machine whose state can be read.
    pub async fn record_states(&self, cancel: &CancellationToken) {
        let each = self.cluster.machines.keys().map(|name| async move {
            match self.state(name, cancel).await {
                Ok(observed) => self.record_state(name, observed),
                Err(error) => tracing::debug!(%error, "the state of {name} is unknown"),
            }
        });
        futures::future::join_all(each).await;
    }

    /// Waits until this host can reach every machine on the private network. The observers need
    /// this.
    async fn wait_for_network(&self, cancel: &CancellationToken) -> Result<(), MachineError> {
        let each = self.machines().map(|machine| async {
            let reached = async {
                while let Err(error) = greet(machine).await {
                    tracing::debug!(%error, "{} does not answer at {} yet", machine.name, machine.ip);
                    tokio::time::sleep(Duration::from_millis(200)).await;
                }
            };
            let reached = tokio::time::timeout(self.timeout(NETWORK_TIMEOUT), reached);
            let Some(Err(_)) = cancel.run_until_cancelled(reached).await else { return Ok(()) };
            let fix = "check the firewall of this host";
            let problem = format!("cannot reach {} at {} from this host, but it is running", machine.name, machine.ip);
            Err(MachineError::new(problem, fix))
        });
        futures::future::try_join_all(each).await.map(drop)
    }

    async fn disconnect(&self, name: &MachineName) {
        let ssh = self.connections().remove(name);
        if let Some(ssh) = ssh {
            ssh.close().await;
        }
    }

    fn connections(&self) -> MutexGuard<'_, BTreeMap<MachineName, Ssh>> {
        self.connections
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// What switches a machine, and the machine's id there.
    fn switch(&self, name: &MachineName) -> Result<(&dyn Power, String), MachineError> {
        let found = match &self.control {
            Control::Built(built) => built
                .vagrant
                .id(name.as_str())
                .map(|id| (built.provider.as_ref() as &dyn Power, id)),
            Control::Attached(attached) => attached.switch(name),
        };
        found.ok_or_else(|| {
            MachineError::new(
                format!("Vagrant has not created {name}"),
                "see the log of Vagrant",
            )
        })
    }
}

async fn create_key(site: &MachineSite, cancel: &CancellationToken) -> Result<(), MachineError> {
    let key = site.private_key();
    if !key.exists() {
        let keygen = Command::new("ssh-keygen").args([
            "-q",
            "-t",
            "ed25519",
            "-N",
            "",
            "-C",
            &site.prefix(),
        ]);
        keygen.arg("-f").arg(key).run_async(cancel).await?;
    }
    Ok(())
}

/// Reads the greeting of a machine's ssh server on the private network: <https://www.rfc-editor.org/rfc/rfc4253#section-4.2>.
/// An open connection proves nothing, because a proxy may accept it.
async fn greet(machine: &Machine) -> std::io::Result<()> {
    let mut greeting = [0; 4];
    TcpStream::connect((machine.ip, 22))
        .await?
        .read_exact(&mut greeting)
        .await?;
    if greeting == *b"SSH-" {
        Ok(())
    } else {
        Err(std::io::Error::other("this is not an ssh server"))
    }
}

/// Removes all machines of a run and everything else that the provider created for it. `folder` is
/// the run's folder, and `log` gets Vagrant's output. This also works if only some of the machines
/// were created.
pub async fn remove(
    provider: &dyn Provider,
    run: &str,
    folder: &Path,
    log: &Path,
) -> Result<(), MachineError> {
    let prefix = site::prefix(run);
    provider.remove(&prefix).await?;
    // Vagrant takes much longer. Now it only has to forget the machines.
    let vagrant = Vagrant::new(folder.join("vagrant"), provider.name(), log.to_owned());
    if vagrant.folder().join(".vagrant").exists()
        && let Err(error) = vagrant.destroy().await
    {
        tracing::debug!(%error, "Vagrant still lists machines that no longer exist");
    }
    // If Vagrant was interrupted while it created a machine, that machine can appear after the
    // first removal.
    provider.remove(&prefix).await?;
    docker::fence::remove(folder, &prefix).await
}
