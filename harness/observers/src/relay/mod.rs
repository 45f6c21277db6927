//! A relay forwards Quorate's connections through a cluster machine or pod, so that they originate
//! there.
//!
//! Traffic is tunneled over ssh, which network faults do not block, to `relay.pl` on the machine.
//! From there, a connection is subject to the same faults as any other from that machine or pod.
//!
//! Without ssh, connections to Services go through an API server instead. See [`port_forward`].

mod destination;
mod health;
mod port_forward;
mod session;
#[cfg(test)]
pub(crate) mod tests;

use std::io;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use quorate_connector::{Connector, Stream};
use quorate_model::{MachineName, Unknown};
use quorate_remote::access::Access;
use quorate_remote::fleet::Fleet;
use quorate_remote::process::Command;
use tokio::io::AsyncReadExt;

use self::health::Health;
use self::port_forward::PortForwarder;
use self::session::{Channel, Session};
use crate::lock;

const PROGRAM: &str = include_str!("relay.pl");
/// The minimum interval between attempts to start the relay process.
const MIN_RESTART_INTERVAL: Duration = Duration::from_secs(1);

/// A machine or pod from which connections can originate. The relay process starts on demand,
/// restarts after it exits, and is shared between clones.
#[derive(Clone)]
pub struct Relay {
    /// A description of the machine or pod, for messages.
    place: Arc<str>,
    transport: Arc<Transport>,
    health: Arc<Health>,
}

enum Transport {
    Process(Process),
    Api(PortForwarder),
}

/// `relay.pl`, with the command that starts it.
struct Process {
    command: Box<dyn Fn() -> io::Result<Command> + Send + Sync>,
    session: Mutex<Option<Arc<Session>>>,
}

impl Process {
    fn session(&self, health: &Arc<Health>) -> Arc<Session> {
        let mut session = lock(&self.session);
        if let Some(last) = session
            .as_ref()
            .filter(|last| !last.has_ended() || last.started.elapsed() < MIN_RESTART_INTERVAL)
        {
            return Arc::clone(last);
        }
        let command =
            (self.command)().map(|command| command.label("relay.pl").timeout(Duration::MAX));
        Arc::clone(session.insert(Session::start(command, Arc::clone(health))))
    }
}

impl Relay {
    /// Creates a relay on a machine. `resolv_conf` replaces the contents of `/etc/resolv.conf` for
    /// the relay, unless it is empty.
    pub fn on_machine(fleet: &Arc<Fleet>, machine: &MachineName, resolv_conf: &str) -> Self {
        Self::over_ssh(fleet, machine, machine, ["machine", resolv_conf])
    }

    /// Creates a relay that reaches the cluster's Services and pods: on `node` if Quorate can log
    /// in to it, and through the API otherwise.
    pub fn to_services(
        fleet: &Arc<Fleet>,
        access: &Access,
        node: &MachineName,
        resolv_conf: &str,
    ) -> Self {
        if fleet.cluster().has_ssh(node) {
            return Self::on_machine(fleet, node, resolv_conf);
        }
        let health = Arc::default();
        let forwarder = PortForwarder::new(fleet.cluster(), access, fleet.switched_off(), &health);
        Self {
            place: "inside the cluster".into(),
            transport: Arc::new(Transport::Api(forwarder)),
            health,
        }
    }

    /// Creates a relay in Quorate's observer pod on a node, with the pod's DNS settings and token.
    pub fn in_observer_pod(fleet: &Arc<Fleet>, node: &MachineName) -> Self {
        Self::over_ssh(fleet, node, &format!("a pod on {node}"), ["observer", ""])
    }

    /// Creates a relay in the network namespace of the pod with this IP address.
    pub fn in_pod(fleet: &Arc<Fleet>, node: &MachineName, address: &str) -> Self {
        Self::over_ssh(fleet, node, &format!("a pod on {node}"), ["pod", address])
    }

    fn over_ssh(
        fleet: &Arc<Fleet>,
        machine: &MachineName,
        place: &str,
        arguments: [&str; 2],
    ) -> Self {
        let script = ["bash", "-c", include_str!("enter.sh"), "enter.sh", PROGRAM];
        let argv: Vec<_> = script
            .into_iter()
            .chain(arguments)
            .map(str::to_owned)
            .collect();
        let fleet = Arc::clone(fleet);
        let machine = machine.clone();
        Self::new(place, move || {
            Ok(fleet
                .ssh(&machine)
                .map_err(io::Error::other)?
                .command(&argv))
        })
    }

    fn new(place: &str, command: impl Fn() -> io::Result<Command> + Send + Sync + 'static) -> Self {
        Self {
            place: place.into(),
            transport: Arc::new(Transport::Process(Process {
                command: Box::new(command),
                session: Mutex::default(),
            })),
            health: Arc::default(),
        }
    }

    /// Starts the relay process if necessary. Call this before a request, so that the startup time
    /// does not count as latency.
    pub(crate) async fn start(&self) {
        match &*self.transport {
            // The `starting` token is canceled when startup ends.
            Transport::Process(process) => process.session(&self.health).starting.cancelled().await,
            Transport::Api(forwarder) => forwarder.start().await,
        }
    }

    /// Returns the relay problem that invalidates a request sent at `start`, if there is one.
    pub(crate) fn problem_since(&self, start: Instant) -> Option<Unknown> {
        let unknown = self.health.problem_since(start)?;
        let reason = format!(
            "Quorate cannot send requests from {}: {}",
            self.place, unknown.reason
        );
        Some(Unknown { reason, ..unknown })
    }

    /// Records a problem that invalidates the requests in flight.
    pub(crate) fn note_problem(&self, problem: String) {
        self.health.note(problem);
    }

    /// Opens a TCP connection, without a timeout.
    pub(crate) async fn connect(&self, host: &str, port: u16) -> io::Result<Box<dyn Stream>> {
        let host = host.trim_matches(['[', ']']);
        match &*self.transport {
            Transport::Api(forwarder) => Box::pin(forwarder.connect(host, port)).await,
            Transport::Process(_) => {
                Ok(Box::new(self.open(format!("connect {host} {port}")).await?))
            }
        }
    }

    /// Returns a copy of `connector` whose connections go through this relay.
    pub(crate) fn wrap_connector(&self, connector: &Connector) -> Connector {
        let relay = self.clone();
        connector.through(move |host, port| {
            let relay = relay.clone();
            let host = host.to_owned();
            Box::pin(async move { relay.connect(&host, port).await })
        })
    }

    /// Looks up a host name, and fails if it does not resolve.
    pub(crate) async fn resolve(&self, name: &str) -> io::Result<()> {
        self.open(format!("resolve {name}")).await.map(drop)
    }

    /// Reads the first of `paths` that exists, relative to `/proc/PID` of the observer pod.
    pub(crate) async fn read(&self, paths: &[&str]) -> io::Result<String> {
        let mut text = String::new();
        self.open(format!("read {}", paths.join(" ")))
            .await?
            .read_to_string(&mut text)
            .await?;
        Ok(text)
    }

    async fn open(&self, task: String) -> io::Result<Channel> {
        match &*self.transport {
            Transport::Process(process) => process.session(&self.health).open(task).await,
            Transport::Api(_) => Err(io::Error::other("this needs SSH access to the node")),
        }
    }
}
