//! Machines that Quorate creates with Vagrant and a provider.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use quorate_model::problem::Problem;
use quorate_model::record::Recorder;
use quorate_model::{Cluster, Machine, MachineName, State, paths};
use quorate_remote::capability::Capability;
use quorate_remote::error::{MachineError, cannot, interruptible};
use quorate_remote::fleet::{Fleet, LOGIN_TIMEOUT};
use quorate_remote::power::{Link, Power, PowerCutBarrier, PowerReport};
use quorate_remote::process::{Command, ProcessError};
use quorate_remote::ssh::{HostKeys, Ssh};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;

use super::firewall::Destination;
use super::provider::{Provider, Switch};
use super::site::MachineSite;
use super::vagrant::{self, Vagrant};
use super::{docker, vm};
use crate::artifact::cache;

/// How long a machine that accepts ssh connections may take to answer on the private network.
const NETWORK_TIMEOUT: Duration = Duration::from_secs(15);

/// The machines that one run creates or has created.
#[derive(Debug, Clone)]
pub struct BuiltMachines {
    /// The provider of the machines.
    pub provider: Arc<dyn Provider>,
    /// Their files and names on this host.
    pub site: MachineSite,
    vagrant: Vagrant,
}

impl BuiltMachines {
    /// Describes the machines at `site`, which need not exist yet.
    pub fn new(provider: Box<dyn Provider>, site: MachineSite) -> Self {
        let directory = site.directory.join("vagrant");
        Self {
            vagrant: Vagrant::new(directory, provider.name(), site.log.clone()),
            provider: provider.into(),
            site,
        }
    }

    /// Returns a fleet that controls these machines. `sockets` is a directory with a short path.
    pub fn fleet(&self, cluster: &Cluster, sockets: PathBuf, recorder: Recorder) -> Fleet {
        Fleet::new(
            self.clone(),
            cluster,
            &self.site.directory,
            sockets,
            recorder,
        )
    }

    /// Whether the machines are containers, which share the kernel of this host.
    pub fn in_containers(&self) -> bool {
        self.provider.name() == "docker"
    }

    /// Creates and starts all machines, and connects `fleet` to them. Outside of the cluster,
    /// containers can reach only `allowed_egress`.
    pub async fn create(
        &self,
        fleet: &Fleet,
        allowed_egress: &[Destination],
        recorder: &Recorder,
        cancel: &CancellationToken,
    ) -> Result<(), MachineError> {
        let Self {
            provider,
            site,
            vagrant,
        } = self;
        create_key(site, cancel)
            .await
            .map_err(cannot("create an ssh key"))?;
        if self.in_containers() {
            docker::firewall::enable(site, allowed_egress).await?;
        }
        let warning = provider
            .prepare(site, cancel)
            .await
            .map_err(cannot("prepare this host"))?;
        warning
            .into_iter()
            .for_each(|warning| recorder.notice(warning));
        let creation_failed = |error: ProcessError| {
            let reason = vagrant::reason(error.tail())
                .map(|reason| format!(" ({reason})"))
                .unwrap_or_default();
            cannot(format!("create the machines{reason}"))(error)
        };
        // Two Vagrant processes that create virtual machines race for the next host-only interface
        // of VirtualBox, and for the base image and the management network of libvirt.
        let lock_file = paths::cache().join("create-machines.lock");
        let on_wait = || recorder.notice("waiting until another run has created its machines");
        let mut lock = None;
        if !self.in_containers() {
            let locked = cache::lock(&lock_file, cancel, on_wait).await;
            lock = Some(locked.map_err(cannot("wait for other runs"))?);
        }
        // A box does not declare its operating system, so boot one VM before creating the others.
        if !self.in_containers()
            && site.vm_box.is_custom()
            && let Some(first) = fleet.cluster().machines.keys().next()
        {
            vagrant
                .up(Some(first), cancel)
                .await
                .map_err(creation_failed)?;
            let ssh = fleet.connect_to(first, LOGIN_TIMEOUT, cancel).await?;
            let os_release = ssh.command(["cat", "/etc/os-release"]);
            vm::check_operating_system(&site.vm_box, &os_release.run_async(cancel).await?.stdout)?;
        }
        vagrant.up(None, cancel).await.map_err(creation_failed)?;
        drop(lock);
        fleet.connect(cancel).await?;
        wait_for_network(fleet, cancel).await
    }

    /// Raises the fence on this host again. A reload of the host's firewall may have removed it.
    pub async fn restore_firewall(&self) -> Result<(), MachineError> {
        if self.in_containers() {
            docker::firewall::load(&self.site).await?;
        }
        Ok(())
    }

    /// Returns the provider's id of a machine.
    fn id(&self, machine: &MachineName) -> Result<String, MachineError> {
        self.vagrant.id(machine.as_str()).ok_or_else(|| {
            MachineError::new(
                format!("Vagrant has not created {machine}"),
                "see the log of Vagrant",
            )
        })
    }
}

#[async_trait]
impl Power for BuiltMachines {
    async fn lacks(&self, _machines: &[MachineName], capability: Capability) -> Option<Problem> {
        self.provider.lacks(capability).await
    }

    async fn ssh_config(
        &self,
        machine: &Machine,
        _current: &Ssh,
    ) -> Result<Option<(String, HostKeys)>, MachineError> {
        let config = self.provider.ssh_config(&self.vagrant, &self.site, machine);
        Ok(Some((config.await?, HostKeys::FirstSeen)))
    }

    async fn state(&self, machine: &MachineName) -> Result<PowerReport, MachineError> {
        match self.vagrant.id(machine.as_str()) {
            Some(id) => self.provider.state(&id).await,
            None => Ok(PowerReport::new(
                State::Absent,
                "Vagrant has not created it",
            )),
        }
    }

    async fn start(
        &self,
        machine: &MachineName,
        cancel: &CancellationToken,
    ) -> Result<(), MachineError> {
        // Unlike the provider, Vagrant also configures the network of the machine.
        Ok(self.vagrant.up(Some(machine), cancel).await?)
    }

    fn shutdown_command(&self, machine: &MachineName) -> Option<Command> {
        Some(self.vagrant.halt(machine))
    }

    async fn kill(
        &self,
        machine: &MachineName,
        together: PowerCutBarrier,
    ) -> Result<Option<String>, MachineError> {
        let id = self.id(machine)?;
        self.provider
            .cut_power(&id, self.site.network, together)
            .await
    }

    async fn set_paused(
        &self,
        machine: &MachineName,
        paused: bool,
        cancel: &CancellationToken,
    ) -> Result<(), MachineError> {
        let id = self.id(machine)?;
        let network = self.site.network;
        if !paused {
            interruptible(cancel, self.provider.switch(&id, Switch::Resume)).await?;
            return self.provider.set_silent(&id, network, false).await;
        }
        self.provider.set_silent(&id, network, true).await?;
        let switched = interruptible(cancel, self.provider.switch(&id, Switch::Pause)).await;
        if switched.is_err() {
            // If this fails too, the machine is paused after all, and resuming it ends the silence.
            let _ = self.provider.set_silent(&id, network, false).await;
        }
        switched
    }

    async fn set_link(&self, machine: &MachineName, up: bool) -> Result<(), MachineError> {
        let id = self.id(machine)?;
        self.provider.set_link(&id, self.site.network, up).await
    }

    async fn link(&self, machine: &MachineName) -> Result<Link, MachineError> {
        let id = self.id(machine)?;
        self.provider.link(&id, self.site.network).await
    }
}

/// Waits until this host can reach every machine on the private network, as the observers must.
async fn wait_for_network(fleet: &Fleet, cancel: &CancellationToken) -> Result<(), MachineError> {
    let each = fleet.machines().map(|machine| async {
        let reached = async {
            while let Err(error) = greet(machine).await {
                tracing::debug!(%error, "{} does not answer at {} yet", machine.name, machine.ip);
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        };
        let reached = tokio::time::timeout(fleet.timeout(NETWORK_TIMEOUT), reached);
        let Some(Err(_)) = cancel.run_until_cancelled(reached).await else {
            return Ok(());
        };
        let fix = "check the firewall of this host";
        let problem = format!(
            "cannot reach {} at {} from this host, but it is running",
            machine.name, machine.ip
        );
        Err(MachineError::new(problem, fix))
    });
    futures::future::try_join_all(each).await.map(drop)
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
