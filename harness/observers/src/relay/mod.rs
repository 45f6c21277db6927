//! Lets connections of this host come from a machine or from a pod. They go there over ssh, which
//! network faults leave alone, and then meet whatever the connections of that place meet.

mod health;
mod session;
#[cfg(test)]
mod tests;

use std::io;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use quorate_connector::{Connector, Stream};
use quorate_model::{MachineName, Unknown};
use quorate_remote::fleet::Fleet;
use quorate_remote::process::Command;
use tokio::io::AsyncReadExt;

use self::health::{Health, lock};
use self::session::{Channel, Session};

const PROGRAM: &str = include_str!("relay.pl");
/// The pause between two attempts to start it.
const RESTART: Duration = Duration::from_secs(1);

/// A place from which connections can come. Its program starts when it is needed, and again after it
/// has ended. Clones share that program.
#[derive(Clone)]
pub struct Relay {
    /// The place in words.
    place: Arc<str>,
    command: Arc<dyn Fn() -> io::Result<Command> + Send + Sync>,
    session: Arc<Mutex<Option<Arc<Session>>>>,
    health: Arc<Health>,
}

impl Relay {
    /// A machine. `resolv_conf` says how to look up names. If it is empty, the machine's own file applies.
    pub fn on_machine(fleet: &Arc<Fleet>, machine: &MachineName, resolv_conf: &str) -> Self {
        Self::over_ssh(fleet, machine, machine.as_str(), ["machine", resolv_conf])
    }

    /// Quorate's own pod on a node, with its DNS settings and its token.
    pub fn in_observer_pod(fleet: &Arc<Fleet>, node: &MachineName) -> Self {
        Self::over_ssh(fleet, node, &format!("a pod on {node}"), ["observer", ""])
    }

    /// The network of the pod with this address.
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
        let words = Vec::from_iter(script.into_iter().chain(arguments).map(str::to_owned));
        let fleet = Arc::clone(fleet);
        let machine = machine.clone();
        Self::new(place, move || {
            Ok(fleet
                .ssh(&machine)
                .map_err(io::Error::other)?
                .command(&words))
        })
    }

    fn new(place: &str, command: impl Fn() -> io::Result<Command> + Send + Sync + 'static) -> Self {
        Self {
            place: place.into(),
            command: Arc::new(command),
            session: Arc::default(),
            health: Arc::default(),
        }
    }

    /// Starts the program unless it runs, so that its start does not count as the latency of a request.
    pub(crate) async fn start(&self) {
        self.session().starting.cancelled().await;
    }

    fn session(&self) -> Arc<Session> {
        let mut session = lock(&self.session);
        if let Some(last) = session
            .as_ref()
            .filter(|it| !it.has_ended() || it.started.elapsed() < RESTART)
        {
            return Arc::clone(last);
        }
        let command = (self.command)().map(|it| it.label("relay.pl").deadline(Duration::MAX));
        Arc::clone(session.insert(Session::start(command, Arc::clone(&self.health))))
    }

    /// Why a request that began at this time says nothing about its server, if the relay is the reason.
    pub(crate) fn unknown_since(&self, start: Instant) -> Option<Unknown> {
        let unknown = self.health.problem_since(start)?;
        let reason = format!(
            "Quorate cannot send requests from {}: {}",
            self.place, unknown.reason
        );
        Some(Unknown { reason, ..unknown })
    }

    /// Notes that the requests that are under way say nothing about their servers.
    pub(crate) fn note_problem(&self, problem: String) {
        self.health.note(problem);
    }

    /// Opens a TCP connection. This has no time limit.
    pub(crate) async fn connect(&self, host: &str, port: u16) -> io::Result<Channel> {
        self.open(format!("connect {} {port}", host.trim_matches(['[', ']'])))
            .await
    }

    /// The same connector, but its connections come from here.
    pub(crate) fn carry(&self, connector: &Connector) -> Connector {
        let relay = self.clone();
        connector.through(move |host, port| {
            let relay = relay.clone();
            let host = host.to_owned();
            Box::pin(
                async move { Ok(Box::new(relay.connect(&host, port).await?) as Box<dyn Stream>) },
            )
        })
    }

    /// Fails unless a name has an address.
    pub(crate) async fn resolve(&self, name: &str) -> io::Result<()> {
        self.open(format!("resolve {name}")).await.map(drop)
    }

    /// Reads the first of these files that exists in `/proc/PID` of Quorate's own pod.
    pub(crate) async fn read(&self, paths: &[&str]) -> io::Result<String> {
        let mut text = String::new();
        self.open(format!("read {}", paths.join(" ")))
            .await?
            .read_to_string(&mut text)
            .await?;
        Ok(text)
    }

    async fn open(&self, task: String) -> io::Result<Channel> {
        self.session().open(task).await
    }
}
