//! The tester's handle to the machines of a cluster: SSH connections and power control.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use quorate_model::event::EventKind;
use quorate_model::record::Recorder;
use quorate_model::timeouts::timeout_multiplier;
use quorate_model::{Cluster, Machine, MachineName, State};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::capability::Capability;
use crate::clock::Clock;
use crate::error::{MachineError, cannot, interruptible};
use crate::knock::{self, Knock};
use crate::power::{Link, Power, PowerCutBarrier, PowerReport};
use crate::process::ProcessError;
use crate::ssh::{HostKeys, Ssh, UNKNOWN_HOST_KEY};

/// The timeout for a running machine to accept SSH connections.
pub const LOGIN_TIMEOUT: Duration = Duration::from_secs(120);
/// The timeout for a clean shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(150);

/// The machines of a run.
///
/// A fleet wraps a [`Power`] implementation, and closes or reopens SSH connections as machines stop
/// and start.
#[derive(Debug)]
pub struct Fleet {
    power: Box<dyn Power>,
    cluster: Cluster,
    /// The directory for the OpenSSH configurations.
    logins: PathBuf,
    sockets: PathBuf,
    connections: Mutex<BTreeMap<MachineName, Ssh>>,
    /// When the state of each machine was last recorded.
    recorded: Mutex<BTreeMap<MachineName, Timestamp>>,
    switched_off: watch::Sender<BTreeSet<MachineName>>,
    recorder: Recorder,
}

impl Fleet {
    /// Creates a fleet without connecting. OpenSSH configurations are written to `ssh/` within
    /// `directory`. Control sockets are created in `sockets`, which must have a short path.
    pub fn new(
        power: impl Power + 'static,
        cluster: &Cluster,
        directory: &Path,
        sockets: PathBuf,
        recorder: Recorder,
    ) -> Self {
        Self {
            power: Box::new(power),
            cluster: cluster.clone(),
            logins: directory.join("ssh"),
            sockets,
            connections: Mutex::default(),
            recorded: Mutex::default(),
            switched_off: watch::Sender::default(),
            recorder,
        }
    }

    /// Returns the cluster that these machines form.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns all machines, in topology order.
    pub fn machines(&self) -> impl Iterator<Item = &Machine> {
        self.cluster.machines.values()
    }

    /// Returns the machines that Quorate can log in to.
    pub fn with_ssh(&self) -> impl Iterator<Item = &Machine> {
        self.machines().filter(|it| self.cluster.has_ssh(&it.name))
    }

    /// Returns the machines that run an etcd member.
    pub fn members(&self) -> impl Iterator<Item = &Machine> {
        self.cluster.members()
    }

    /// Returns the virtual IP if the cluster is disposable and `machines` includes every load
    /// balancer.
    pub fn virtual_ip_of(&self, machines: &[MachineName]) -> Option<Ipv4Addr> {
        let mut balancers = self.cluster.balancers();
        if !self.cluster.disposable || balancers.any(|balancer| !machines.contains(&balancer.name))
        {
            return None;
        }
        self.cluster.virtual_ip
    }

    /// Returns a private directory with a short path, which is removed with the fleet's machines.
    pub fn scratch(&self) -> &Path {
        &self.sockets
    }

    /// Returns the directory that holds each machine's OpenSSH configuration, `NAME.conf`.
    pub fn logins(&self) -> &Path {
        &self.logins
    }

    /// Returns true if all of the named machines support `capability`.
    pub async fn can(
        &self,
        names: impl IntoIterator<Item = &MachineName>,
        capability: Capability,
    ) -> bool {
        let names: Vec<MachineName> = names.into_iter().cloned().collect();
        self.power
            .why_unsupported(&names, capability)
            .await
            .is_none()
    }

    /// Scales a timeout by `QUORATE_TIMEOUT_MULTIPLIER`.
    pub fn timeout(&self, normal: Duration) -> Duration {
        normal * timeout_multiplier()
    }

    /// Follows the machines that this fleet has powered off, or is about to. The value changes both
    /// before and after each power cut.
    pub fn switched_off(&self) -> watch::Receiver<BTreeSet<MachineName>> {
        self.switched_off.subscribe()
    }

    /// Connects to the machines that have SSH, and records the state of all. They must be running.
    pub async fn connect(&self, cancel: &CancellationToken) -> Result<(), MachineError> {
        let connections = self.cluster.machines.keys().map(|name| async move {
            self.await_login(name, cancel).await?;
            self.record_state(name, self.state(name, cancel).await?);
            Ok(())
        });
        futures::future::try_join_all(connections).await.map(drop)
    }

    /// Returns the connection to a running machine, connecting first if needed. `limit` is the
    /// login timeout.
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
        self.require_ssh(name)?;
        let ssh = Ssh::new(name, &self.logins, &self.sockets);
        let config = self.power.ssh_config(&self.cluster.machines[name], &ssh);
        let config = interruptible(cancel, config)
            .await
            .map_err(cannot(format!("find the address of {name}")))?;
        if let Some((config, host_keys)) = config {
            ssh.configure(&config, host_keys)
                .map_err(cannot(format!("write the ssh configuration of {name}")))?;
            ssh.wait(self.timeout(limit), cancel)
                .await
                .map_err(|error| login_error(name, host_keys, &error))?;
        }
        self.connections().insert(name.clone(), ssh.clone());
        Ok(ssh)
    }

    /// Returns the existing connection to a machine. Fails if the machine is not connected.
    pub fn ssh(&self, name: &MachineName) -> Result<Ssh, MachineError> {
        self.require_ssh(name)?;
        let ssh = self.connections().get(name).cloned();
        ssh.ok_or_else(|| {
            MachineError::new(
                format!("there is no SSH connection to {name}"),
                "check that the machine is running and accepts SSH logins",
            )
        })
    }

    fn require_ssh(&self, name: &MachineName) -> Result<(), MachineError> {
        if self.cluster.has_ssh(name) {
            return Ok(());
        }
        Err(MachineError::new(
            format!("Quorate has no SSH access to {name}"),
            "add `ssh` to the machine in the cluster file",
        ))
    }

    /// Connects to a running machine, if it has SSH.
    async fn await_login(
        &self,
        name: &MachineName,
        cancel: &CancellationToken,
    ) -> Result<(), MachineError> {
        if self.cluster.has_ssh(name) {
            self.connect_to(name, LOGIN_TIMEOUT, cancel).await?;
        }
        Ok(())
    }

    /// Tests whether a machine answers this host, whatever its switch says.
    pub async fn knock(&self, name: &MachineName) -> Knock {
        let machine = &self.cluster.machines[name];
        let ports = knock::ports(&self.cluster, machine);
        self.power.knock(machine, &ports).await
    }

    /// Closes the connections to all machines.
    pub async fn close(&self) {
        let connections = std::mem::take(&mut *self.connections());
        futures::future::join_all(connections.values().map(Ssh::close)).await;
    }

    /// Powers a machine on, and connects to it if it has SSH.
    pub async fn start(
        &self,
        name: &MachineName,
        cancel: &CancellationToken,
    ) -> Result<(), MachineError> {
        let started = self.power.start(name, cancel).await;
        started.map_err(cannot(format!("start {name}")))?;
        self.disconnect(name).await;
        self.switched_off.send_if_modified(|off| off.remove(name));
        self.await_login(name, cancel).await
    }

    /// Powers a machine on even if its switch reports it as running. Does not wait for it.
    pub async fn force_start(
        &self,
        name: &MachineName,
        cancel: &CancellationToken,
    ) -> Result<(), MachineError> {
        let started = self.power.force_start(name, cancel).await;
        started.map_err(cannot(format!("start {name}")))?;
        self.disconnect(name).await;
        self.switched_off.send_if_modified(|off| off.remove(name));
        Ok(())
    }

    /// Shuts a machine down cleanly.
    pub async fn halt(
        &self,
        name: &MachineName,
        cancel: &CancellationToken,
    ) -> Result<(), MachineError> {
        // Graceful node shutdown has to go through logind, or the kubelet is not notified. Docker
        // would signal systemd directly, so use SSH if the node has a grace period.
        let is_node = self.cluster.nodes().any(|node| node.name == *name);
        let grace = if is_node {
            self.cluster.shutdown_grace
        } else {
            None
        };
        self.note_switched_off(name);
        if grace.is_none()
            && let Some(command) = self.power.shutdown_command(name)
        {
            self.disconnect(name).await;
            let halted = command.run_async(cancel).await;
            halted.map_err(cannot(format!("shut down {name}")))?;
        } else {
            let off = self.ssh(name)?.command(["systemctl", "poweroff"]);
            // The shutdown can close the connection before the command returns.
            if let Err(error) = off.run_async(cancel).await {
                tracing::debug!(%error, "`systemctl poweroff` on {name}");
            }
        }
        let stopped = async {
            while self.state(name, cancel).await?.state != State::Stopped {
                tokio::time::sleep(Duration::from_millis(500)).await;
            }
            Ok(())
        };
        let limit = self.timeout(SHUTDOWN_TIMEOUT) + grace.unwrap_or_default();
        let stopped = tokio::time::timeout(limit, stopped).await;
        self.note_switched_off(name);
        self.disconnect(name).await;
        stopped.unwrap_or_else(|_| {
            let problem = format!(
                "cannot shut down {name}: the machine is still running after {} s",
                limit.as_secs()
            );
            Err(MachineError::new(
                problem,
                "check the machine's console to see what is blocking the shutdown",
            ))
        })
    }

    /// Cuts the power to a machine. See [`Power::kill`] for the barrier and the return value.
    pub async fn kill(
        &self,
        name: &MachineName,
        together: PowerCutBarrier,
        cancel: &CancellationToken,
    ) -> Result<Option<String>, MachineError> {
        self.note_switched_off(name);
        let proof = interruptible(cancel, self.power.kill(name, together))
            .await
            .map_err(cannot(format!("kill {name}")))?;
        self.note_switched_off(name);
        self.disconnect(name).await;
        Ok(proof)
    }

    /// Freezes a machine.
    pub async fn pause(
        &self,
        name: &MachineName,
        cancel: &CancellationToken,
    ) -> Result<(), MachineError> {
        let paused = self.power.set_paused(name, true, cancel).await;
        paused.map_err(cannot(format!("pause {name}")))
    }

    /// Resumes a paused machine. If the machine has its own clock, corrects any lag from the pause.
    pub async fn resume(
        &self,
        name: &MachineName,
        cancel: &CancellationToken,
    ) -> Result<(), MachineError> {
        let resumed = self.power.set_paused(name, false, cancel).await;
        resumed.map_err(cannot(format!("resume {name}")))?;
        if self.can([name], Capability::OwnClock).await {
            let ssh = self.connect_to(name, LOGIN_TIMEOUT, cancel).await?;
            // The connection may not have survived the pause.
            ssh.wait(self.timeout(LOGIN_TIMEOUT), cancel)
                .await
                .map_err(cannot(format!("log in to {name}")))?;
            Clock::synchronize(&ssh, cancel)
                .await
                .map_err(cannot(format!("set the clock of {name}")))?;
        }
        Ok(())
    }

    /// Plugs in (`up`) or unplugs a machine's private network cable.
    pub async fn set_link(&self, name: &MachineName, up: bool) -> Result<(), MachineError> {
        // Not interruptible: an abandoned call could unplug the cable after the fault was reverted.
        let set = self.power.set_link(name, up).await;
        set.map_err(cannot(format!(
            "{} the network cable of {name}",
            if up { "plug in" } else { "unplug" }
        )))
    }

    /// Reads whether a machine's private network cable is plugged in.
    pub async fn link(
        &self,
        name: &MachineName,
        cancel: &CancellationToken,
    ) -> Result<Link, MachineError> {
        let link = interruptible(cancel, self.power.link(name)).await;
        link.map_err(cannot(format!("check the network cable of {name}")))
    }

    /// Measures the offset of a machine's clock from the host's.
    pub async fn clock(
        &self,
        name: &MachineName,
        cancel: &CancellationToken,
    ) -> Result<Clock, MachineError> {
        Clock::read(&self.ssh(name)?, cancel)
            .await
            .map_err(cannot(format!("read the clock of {name}")))
    }

    /// Reads the power state of a machine.
    pub async fn state(
        &self,
        name: &MachineName,
        cancel: &CancellationToken,
    ) -> Result<PowerReport, MachineError> {
        interruptible(cancel, self.power.state(name))
            .await
            .map_err(cannot(format!("read the state of {name}")))
    }

    /// Records a machine's power state as an event.
    pub fn record_state(&self, name: &MachineName, observed: PowerReport) {
        let PowerReport {
            state,
            proof,
            since,
            ..
        } = observed;
        let mut recorded = self.recorded.lock().unwrap_or_else(PoisonError::into_inner);
        let before = recorded.insert(name.clone(), Timestamp::now());
        // Providers report the boot time even after a pause, so drop a time that predates the last
        // record.
        let since = since.filter(|since| before.is_none_or(|before| *since > before));
        self.recorder.record(EventKind::Machine {
            machine: name.clone(),
            state,
            proof,
            since,
        });
    }

    /// Records the power state of every machine, skipping those whose state cannot be read.
    pub async fn record_states(&self, cancel: &CancellationToken) {
        let each = self.cluster.machines.keys().map(|name| async move {
            match self.state(name, cancel).await {
                Ok(observed) => self.record_state(name, observed),
                Err(error) => tracing::debug!(%error, "the state of {name} is unknown"),
            }
        });
        futures::future::join_all(each).await;
    }

    fn note_switched_off(&self, name: &MachineName) {
        let note = |off: &mut BTreeSet<_>| _ = off.insert(name.clone());
        self.switched_off.send_modify(note);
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
}

/// Explains a failed login. Only the logins that the user has configured get a fix.
fn login_error(name: &MachineName, host_keys: HostKeys, error: &ProcessError) -> MachineError {
    match (host_keys, error) {
        (HostKeys::Configured, _) if error.mentions(UNKNOWN_HOST_KEY) => MachineError::new(
            format!("cannot log in to {name}: its host key is unknown or has changed"),
            "log in once with `ssh` to verify and accept the host key",
        ),
        (HostKeys::Configured, ProcessError::Deadline { deadline, .. }) => MachineError::new(
            format!("cannot log in to {name}: `ssh` and `sudo` took more than {deadline:?}"),
            "log in and time `sudo true`, which is slow if the machine cannot resolve its own name",
        ),
        _ => cannot(format!("log in to {name}"))(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_login_suggests_a_fix_only_for_the_users_machines() {
        let error = ProcessError::Deadline {
            command: "ssh master1".to_owned(),
            deadline: Duration::from_secs(10),
            tail: Vec::new(),
            log: None,
        };
        let name = MachineName::from("master1");
        let has_fix = |host_keys| login_error(&name, host_keys, &error).0.contains("fix:");
        assert!(has_fix(HostKeys::Configured));
        assert!(!has_fix(HostKeys::FirstSeen));
    }
}
