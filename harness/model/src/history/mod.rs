//! The state of the cluster over time, computed from the events of a run.
//!
//! Live checks, invariants, reports and numbers all use this history, so they cannot disagree.

mod api;
mod faults;
pub mod kubelet;
pub mod log;
mod periods;
mod pods;
mod primaries;
mod step_clock;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, Range};
use std::sync::Arc;
use std::time::Duration;

pub use api::{MIN_OUTAGE, Outage, Request, between, idle, longest_break, percentile};
pub use faults::{FaultRecord, Injection};
use jiff::{SignedDuration, Timestamp};
pub use log::Log;
pub use periods::Periods;
pub use pods::{Liveness, PodDeletion, Refusal};
pub use primaries::SplitBrain;
pub use step_clock::StepClock;

use crate::event::{
    Etcd, EtcdHash, Event, EventKind, Exit, ForcedDeletion, Pod, Ready, Readyz, Silence, StaleRead,
    StreamState, Test, WritesAudit,
};
use crate::slowness::slowness;
use crate::snapshot::Snapshot;
use crate::{App, Effect, Evaluation, FaultAction, Moment, SelectorRule, State, Unknown};

/// The minimum duration of a shutdown. After a reboot begins, no pod can restart sooner than this.
const SHUTDOWN: SignedDuration = SignedDuration::from_secs(1);

/// The current and past state of the cluster. Only [`History::apply`] changes it.
#[derive(Debug, Default, Clone)]
pub struct History {
    /// The time of the latest event.
    pub now: Moment,
    /// How messages show times.
    pub clock: StepClock,
    /// The state of each machine, by name.
    pub machines: BTreeMap<String, State>,
    /// When each machine was last seen to be off, by the host's clock.
    last_off: BTreeMap<String, Timestamp>,
    /// Nodes by name.
    pub nodes: BTreeMap<String, NodeStatus>,
    /// The existing pods that should keep running, by name.
    pub pods: BTreeMap<String, Pod>,
    /// Every report about each pod, including pods that are meant to end. By name, oldest first.
    pod_reports: BTreeMap<String, Vec<(Moment, Pod)>>,
    /// The pods that were deleted, including those that were meant to end.
    pub deletions: Vec<PodDeletion>,
    /// The running pods that were deleted without a grace period.
    pub forced_deletions: Vec<LastSeen<ForcedDeletion>>,
    /// How many pods each controller declares, by its name as in [`Pod::owner`].
    pub replicas: BTreeMap<String, usize>,
    /// The acknowledged first writes of new clients, by application.
    first_writes: BTreeMap<String, Vec<Request>>,
    /// The state before the first fault.
    pub first_snapshot: Arc<Snapshot>,
    /// The state that was last read for a diagnosis.
    pub snapshot: Arc<Snapshot>,
    /// The containers that have ended.
    pub exits: Vec<ContainerExit>,
    /// The pods that controllers could not create. Quorate learns of them only after the steps.
    pub refusals: Vec<Refusal>,
    /// The names of all DaemonSets.
    pub daemon_sets: BTreeSet<String>,
    /// Etcd members by the machine they are on.
    pub etcd: BTreeMap<String, LastSeen<Etcd>>,
    /// The machine of each etcd member, by its id.
    pub members: BTreeMap<String, String>,
    /// How many members etcd last listed. Without a quorum, it lists none.
    pub etcd_size: Option<usize>,
    /// The latest known term of each etcd member, by its machine.
    terms: BTreeMap<String, u64>,
    /// Elections of etcd leaders, oldest first. The first one took place before the run began to
    /// observe etcd.
    pub elections: Vec<Election>,
    /// The last comparison of the data of etcd's members.
    pub hash: Option<LastSeen<EtcdHash>>,
    /// The readiness that each API server reports, by machine.
    pub servers: BTreeMap<String, LastSeen<Readyz>>,
    /// The machines whose API servers have ever said whether they are ready. This host may be unable to reach the others.
    pub known_servers: BTreeSet<String>,
    /// All requests to the API through the balancer, in the order in which they ended.
    pub requests: Vec<Request>,
    /// All faults, in the order in which they were confirmed.
    pub faults: Vec<FaultRecord>,
    /// When the user's last procedure ended, by the host's clock.
    pub last_procedure: Option<Timestamp>,
    /// The injection that is under way.
    pub injection: Option<Injection>,
    /// All writes through the balancer, in the order in which they ended.
    pub writes: Vec<Request>,
    /// The latest comparison of the stored writes with the acknowledged ones, by application.
    /// `None` stands for the API.
    audits: BTreeMap<Option<String>, LastSeen<WritesAudit>>,
    /// The clients that have written to each application.
    clients: BTreeMap<String, BTreeSet<App>>,
    /// The reads that have missed a write to an application, in the order in which they ended.
    pub stale_reads: Vec<LastSeen<StaleRead>>,
    /// The long watch of these writes.
    pub stream: WatchDeliveries,
    /// The latest test for each check that needs one, by [`Test::id`].
    pub tests: BTreeMap<String, LastSeen<Test>>,
    /// When the last fault was verified, the last revert began, or the last command of the user's
    /// ended, by the host's clock. Older reports of kubelets do not count.
    pub last_step: Option<Timestamp>,
    /// When each machine last booted during the run, by the host's clock.
    pub booted: BTreeMap<String, Timestamp>,
    /// When the container runtime of each machine was seen not to respond, oldest first.
    runtime_outages: BTreeMap<String, Vec<Range<Moment>>>,
    /// The machine that holds the lease of each control plane component, by component.
    pub leaders: BTreeMap<String, String>,
    /// Earlier and current values of `leaders`, each with the host's time from which it was valid,
    /// oldest first.
    leaders_since: Vec<(Timestamp, BTreeMap<String, String>)>,
    /// The holders of each other Lease, with the host's time at which each was seen, oldest first.
    holders: BTreeMap<String, Vec<(Timestamp, Option<LeaseHolder>)>>,
    /// Whether each machine has the virtual address of the API.
    pub addressed: BTreeMap<String, LastSeen<bool>>,
    /// Each time that a machine got this address: when, and the machine.
    pub moves: Vec<(Moment, String)>,
    /// The latest fault.
    pub last_fault: Option<LastFault>,
    /// All choices of machines, oldest first.
    pub selections: Vec<SelectedMachines>,
    /// The machines of choices that have a name.
    pub named_selections: BTreeMap<String, Vec<String>>,
    /// The state of each watch, by the kind of object that it watches.
    pub listed: BTreeMap<String, WatchState>,
    /// How many times a watch was disconnected.
    pub watch_cuts: usize,
    /// The requests to each application, in the order in which they ended.
    pub apps: BTreeMap<App, Vec<Request>>,
    /// Why each client could not send requests, oldest first.
    pub unsent: BTreeMap<App, Vec<LastSeen<Unknown>>>,
    /// The times in which Quorate did not run, as (start, end).
    stalls: Vec<(Moment, Moment)>,
}

/// The latest observation of something.
#[derive(Debug, Clone)]
pub struct LastSeen<T> {
    /// When it was made.
    pub at: Moment,
    /// Since when all observations have been the same.
    pub first: Moment,
    /// When an observation last showed anything. Some only say that Quorate could not look.
    pub last_evidence: Moment,
    what: T,
}

impl<T: Clone + PartialEq> LastSeen<T> {
    fn new(at: Moment, what: &T) -> Self {
        Self {
            at,
            first: at,
            last_evidence: at,
            what: what.clone(),
        }
    }

    /// An observation that may have shown nothing, after an earlier one.
    fn after(before: Option<&Self>, at: Moment, what: &T, is_evidence: bool) -> Self {
        let mut seen = Self::new(at, what);
        if !is_evidence {
            seen.last_evidence = before.map_or(Moment::START, |it| it.last_evidence);
        }
        seen
    }

    /// Makes this the latest observation of its subject.
    fn replace(mut self, subject: &str, latest: &mut BTreeMap<String, Self>) {
        if let Some(before) = latest
            .get(subject)
            .filter(|before| before.what == self.what)
        {
            self.first = before.first;
        }
        latest.insert(subject.to_owned(), self);
    }
}

impl<T> Deref for LastSeen<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.what
    }
}

/// A container that has ended.
#[derive(Debug, Clone)]
pub struct ContainerExit {
    /// When it had started.
    pub started: Option<Moment>,
    /// When it ended.
    pub ended: Moment,
    /// When Kubernetes reported that.
    pub reported: Moment,
    /// What Kubernetes has reported.
    pub exit: Exit,
}

/// A node.
#[derive(Debug, Default, Clone)]
pub struct NodeStatus {
    /// The status of its Ready condition.
    pub ready: Ready,
    /// The condition's reason.
    pub reason: String,
    /// Every change of the status, with its time, oldest first.
    pub turns: Vec<(Moment, Ready)>,
    /// Every renewal of its lease by its kubelet, by the clocks of the run and the host, oldest first.
    pub renewals: Vec<(Moment, Timestamp)>,
}

/// Machines that a step has chosen.
#[derive(Debug, Clone)]
pub struct SelectedMachines {
    /// The index of the step.
    pub step: usize,
    /// The name by which later steps refer to it.
    pub name: Option<String>,
    /// How it has chosen them.
    pub rule: SelectorRule,
    /// Their names.
    pub machines: Vec<String>,
}

/// The result of an election.
#[derive(Debug, Clone)]
pub struct Election {
    /// When a member first reported it.
    pub at: Moment,
    /// The Raft term of the leader.
    pub term: u64,
    /// The id of the new leader, in hexadecimal.
    pub leader: String,
}

/// The long watch of all writes.
#[derive(Debug, Default, Clone)]
pub struct WatchDeliveries {
    /// Whether it has ever been up to date.
    pub begun: bool,
    /// When it last reported its state.
    pub reported: Moment,
    /// When it last stopped delivering. `None` while it is up to date.
    pub gap_since: Option<Moment>,
    /// Earlier gaps in delivery, as (start, end).
    pub gaps: Vec<(Moment, Moment)>,
    /// When it was cut.
    pub cuts: Vec<Moment>,
    /// How many acknowledged writes it did not deliver.
    pub missed: u64,
    /// How many changes it delivered twice.
    pub repeated: u64,
    /// How often it could not resume, and everything had to be listed again.
    pub relisted: u64,
    /// The latest error that disconnected it.
    pub error: Option<String>,
}

/// Who holds a Lease.
#[derive(Debug, Clone)]
pub struct LeaseHolder {
    /// The `holderIdentity` of the Lease.
    pub identity: String,
    /// When that was first reported.
    pub since: Moment,
}

/// The latest fault, which may have hit several machines.
#[derive(Debug, Clone)]
pub struct LastFault {
    /// The step that injected it.
    pub step: Option<usize>,
    /// What the step did.
    pub verb: FaultAction,
    /// When it began, by the host's clock.
    pub begun: Timestamp,
    /// Who held the lease of each control plane component when it began.
    pub leaders: BTreeMap<String, String>,
}

/// The state of a watch.
#[derive(Debug, Clone, Default)]
pub struct WatchState {
    /// When it last reported that it is up to date.
    pub at: Option<Moment>,
    /// Since when it has been disconnected, if it is.
    pub cut: Option<Moment>,
    /// The latest error since then.
    pub error: Option<LastSeen<String>>,
}

impl History {
    /// Whether more than this time has passed since `at`. A slow host gets more time.
    pub fn is_older(&self, at: Moment, time: Duration) -> bool {
        self.now - at > time * slowness()
    }

    /// The history of a run, from its events.
    pub fn of<'a>(events: impl IntoIterator<Item = &'a Event>) -> Self {
        let mut history = Self::default();
        events.into_iter().for_each(|event| history.apply(event));
        history
    }

    /// The machines of the latest choice, or of the choice with this name. Empty if there has been
    /// no such choice.
    pub fn chosen(&self, name: Option<&str>) -> &[String] {
        match name {
            None => self.selections.last().map_or(&[], |it| &it.machines),
            Some(name) => self.named_selections.get(name).map_or(&[], Vec::as_slice),
        }
    }

    /// Who held a Lease at this time of the host's clock.
    pub fn holder(&self, lease: &str, at: Timestamp) -> Option<&LeaseHolder> {
        let holders = self.holders.get(lease)?;
        let (_, holder) = holders.iter().rfind(|(since, _)| *since <= at)?;
        holder.as_ref()
    }

    /// Which machine held the lease of each control plane component at this time of the host's
    /// clock.
    pub fn leaders_at(&self, at: Timestamp) -> BTreeMap<String, String> {
        let before = self.leaders_since.iter().rfind(|(since, _)| *since <= at);
        before
            .map(|(_, leaders)| leaders.clone())
            .unwrap_or_default()
    }

    /// The state of a machine, if it was seen to be off or paused.
    pub fn halted(&self, machine: &str) -> Option<State> {
        self.machines
            .get(machine)
            .copied()
            .filter(|state| *state != State::Running)
    }

    /// The requests of a client, in the order in which they ended.
    pub fn app(&self, app: &App) -> &[Request] {
        match app {
            App::ApiWriter => &self.writes,
            _ if *app == App::API => &self.requests,
            _ => self.apps.get(app).map_or(&[], Vec::as_slice),
        }
    }

    /// The latest audit of the writes to an application, or to the API.
    pub fn audit(&self, of: Option<&str>) -> Option<&LastSeen<WritesAudit>> {
        self.audits.get(&of.map(str::to_owned))
    }

    /// The names of the applications that clients have written to.
    pub fn applications(&self) -> impl Iterator<Item = &str> {
        self.clients.keys().map(String::as_str)
    }

    /// The clients that have written to an application.
    pub fn clients(&self, application: &str) -> impl Iterator<Item = &App> + use<'_> {
        self.clients.get(application).into_iter().flatten()
    }

    /// When the machine of a client was off.
    pub fn client_off(&self, client: &App) -> Periods {
        client
            .machine()
            .map(|machine| self.off(machine.as_str()))
            .unwrap_or_default()
    }

    /// The times in which Quorate did not run.
    pub fn stalls(&self) -> Periods {
        self.stalls
            .iter()
            .map(|(start, end)| *start..*end)
            .collect()
    }

    /// Whether Quorate did not run for a part of this time.
    pub fn has_stalled(&self, from: Moment, to: Moment) -> bool {
        self.stalls
            .iter()
            .any(|(start, end)| from < *end && to > *start)
    }

    /// For how much of this time Quorate did not run.
    pub fn stalled(&self, from: Moment, to: Moment) -> Duration {
        self.stalls
            .iter()
            .map(|(start, end)| end.min(to) - start.max(from))
            .sum()
    }

    /// The times between `from` and `to` in which the long watch was not seen to deliver.
    pub fn watch_gaps(&self, from: Moment, to: Moment) -> Periods {
        let open = self
            .stream
            .gap_since
            .filter(|_| self.stream.begun)
            .map(|start| (start, to));
        let mut all: Vec<_> = self.stream.gaps.iter().copied().chain(open).collect();
        // A watch that hangs together with the API has no write to deliver, so it does not notice.
        for outage in Outage::among(&self.requests, from, to) {
            let written = api::ended_since(&self.writes, outage.start).iter();
            let written = written
                .take_while(|it| it.done <= outage.end)
                .filter_map(|it| it.ok.then_some(it.done));
            let starts = [outage.start].into_iter().chain(written.clone());
            let parts = starts.zip(written.chain([outage.end]));
            all.extend(parts.filter(|(start, end)| *end - *start >= MIN_OUTAGE));
        }
        all.into_iter()
            .map(|(start, end)| start.max(from)..end.min(to))
            .collect()
    }

    /// The faults on a machine that are not over.
    pub fn active_faults(&self, machine: &str) -> impl Iterator<Item = &FaultRecord> {
        self.faults
            .iter()
            .filter(move |fault| fault.machine == machine && fault.over.is_none())
    }

    /// When the container runtime of a machine was seen not to respond, oldest first. An ongoing
    /// outage ends at [`Moment::NEVER`].
    pub fn runtime_outages(&self, machine: &str) -> &[Range<Moment>] {
        self.runtime_outages.get(machine).map_or(&[], Vec::as_slice)
    }

    /// Adds an event.
    pub fn apply(&mut self, event: &Event) {
        self.now = self.now.max(event.at);
        self.clock.apply(event);
        match &event.what {
            EventKind::Node {
                node,
                ready,
                reason,
                ..
            } => self.node(event.at, node, *ready, reason),
            EventKind::NodeLease { node, renewed } => self.lease(event, node, *renewed),
            EventKind::Pod(pod) => self.pod(event.at, pod),
            EventKind::Scale { owner, replicas } => {
                self.replicas.insert(owner.clone(), *replicas);
            }
            EventKind::ForcedDeletion(deletion) => {
                self.forced_deletions
                    .push(LastSeen::new(event.at, deletion));
            }
            EventKind::Exit(exit) => self.exit(event, exit),
            EventKind::DaemonSet {
                name, exists: true, ..
            } => _ = self.daemon_sets.insert(name.clone()),
            EventKind::DaemonSet {
                name,
                exists: false,
                ..
            } => _ = self.daemon_sets.remove(name),
            EventKind::ComponentLease {
                component, machine, ..
            } => self.leader(event.wall, component, machine.as_deref()),
            EventKind::Lease { lease, holder } => {
                let holders = self.holders.entry(lease.clone()).or_default();
                let holder = holder.clone().map(|identity| LeaseHolder {
                    identity,
                    since: event.at,
                });
                holders.push((event.wall, holder));
            }
            EventKind::VirtualIp { machine, held } => {
                self.addressed
                    .insert(machine.clone(), LastSeen::new(event.at, held));
                if *held && self.moves.last().is_none_or(|(_, last)| last != machine) {
                    self.moves.push((event.at, machine.clone()));
                }
            }
            EventKind::Selection {
                step,
                rule,
                machines,
                name,
                ..
            } => {
                self.selections.push(SelectedMachines {
                    step: *step,
                    name: name.clone(),
                    rule: *rule,
                    machines: machines.clone(),
                });
                self.named_selections
                    .extend(name.iter().map(|name| (name.clone(), machines.clone())));
            }
            EventKind::Watch {
                of,
                connected,
                error,
            } => self.watch(event.at, of, *connected, error.as_ref()),
            EventKind::ApiSample { .. } => self.requests.extend(Request::of(event, &self.stalls)),
            EventKind::AppSample { app, .. } => self.app_request(event, app),
            EventKind::Unsent { client, unknown } => {
                self.unsent
                    .entry(client.clone())
                    .or_default()
                    .push(LastSeen::new(event.at, unknown));
            }
            EventKind::Stall { from, to } => self.stall(*from, *to),
            EventKind::Etcd(etcd) => self.etcd(event.at, etcd),
            EventKind::EtcdHash(hash) => self.hash = Some(LastSeen::new(event.at, hash)),
            EventKind::Readyz(server) => {
                if server.ready || server.status == Some(500) {
                    self.known_servers.insert(server.machine.clone());
                }
                LastSeen::new(event.at, server).replace(&server.machine, &mut self.servers);
            }
            EventKind::Write { .. } => self.writes.extend(Request::of(event, &self.stalls)),
            EventKind::ClientWrite { of, from, .. } => {
                let client = App::Client(of.clone(), from.clone());
                self.app_request(event, &client);
                self.clients.entry(of.clone()).or_default().insert(client);
            }
            EventKind::FirstWrite { of, .. } => {
                self.first_writes
                    .entry(of.clone())
                    .or_default()
                    .extend(Request::of(event, &self.stalls));
            }
            EventKind::FirstSnapshot(snapshot) => self.first_snapshot = snapshot.clone().into(),
            EventKind::Snapshot(snapshot) => self.snapshot = snapshot.clone().into(),
            EventKind::InjectionBegan {
                machines,
                pods_on,
                halts,
            } => {
                self.injection = Some(Injection {
                    begun: event.at,
                    machines: machines.clone(),
                    pods_on: pods_on.clone(),
                    halts: *halts,
                });
            }
            EventKind::InjectionEnded => self.injection = None,
            EventKind::Warning {
                object,
                reason,
                message,
                ..
            } if reason == "FailedCreate" => self.refusals.push(Refusal {
                at: event.began(),
                controller: object.name.clone(),
                message: message.clone(),
            }),
            EventKind::PodsHit { machine, pods } => {
                if let Some(fault) = self.faults.iter_mut().rfind(|it| it.machine == *machine) {
                    fault.pods.clone_from(pods);
                }
            }
            EventKind::Runtime { machine, responds } => self.runtime(event.at, machine, *responds),
            EventKind::StaleRead(read) => self.stale_reads.push(LastSeen::new(event.at, read)),
            EventKind::WritesAudit(audit) => {
                self.audits
                    .insert(audit.of.clone(), LastSeen::new(event.at, audit));
            }
            EventKind::Stream { .. } => self.stream(event.at, &event.what),
            EventKind::Test(test) if !self.has_stalled(test.began, event.at) => {
                self.test(event.at, test);
            }
            EventKind::Machine { machine, state, .. } => {
                self.machines.insert(machine.clone(), *state);
                if *state == State::Stopped {
                    self.last_off.insert(machine.clone(), event.wall);
                }
                faults::machine_is(&mut self.faults, machine, *state, event.began());
            }
            EventKind::Procedure { .. } => {
                self.last_procedure = Some(event.wall);
                self.last_step = Some(event.wall);
            }
            EventKind::Fault { machine, .. } => {
                faults::apply(&mut self.faults, event);
                self.forget_while_off(machine);
                self.disturb(event);
            }
            _ => {}
        }
    }

    /// Forgets what clients measured while Quorate did not run.
    pub fn stall(&mut self, from: Moment, to: Moment) {
        // The monitor says so before the event arrives.
        if self.stalls.contains(&(from, to)) {
            return;
        }
        self.stalls.push((from, to));
        for requests in [&mut self.requests, &mut self.writes]
            .into_iter()
            .chain(self.apps.values_mut())
        {
            requests.retain_mut(|request| request.survives(from, to));
        }
    }

    fn test(&mut self, at: Moment, test: &Test) {
        let is_evidence = !matches!(test.evaluation, Evaluation::Unknown(_));
        LastSeen::after(self.tests.get(&test.id), at, test, is_evidence)
            .replace(&test.id, &mut self.tests);
    }

    fn runtime(&mut self, at: Moment, machine: &str, responds: bool) {
        let outages = self.runtime_outages.entry(machine.to_owned()).or_default();
        match outages.last_mut().filter(|last| last.end == Moment::NEVER) {
            Some(ongoing) if responds => ongoing.end = at,
            None if !responds => outages.push(at..Moment::NEVER),
            _ => {}
        }
    }

    fn leader(&mut self, wall: Timestamp, component: &str, machine: Option<&str>) {
        match machine {
            Some(machine) => self
                .leaders
                .insert(component.to_owned(), machine.to_owned()),
            None => self.leaders.remove(component),
        };
        let before = self.leaders_since.last().map(|(_, leaders)| leaders);
        if before != Some(&self.leaders) {
            self.leaders_since.push((wall, self.leaders.clone()));
        }
    }

    fn watch(&mut self, at: Moment, of: &str, connected: bool, error: Option<&String>) {
        let listing = self.listed.entry(of.to_owned()).or_default();
        if connected {
            *listing = WatchState {
                at: Some(at),
                ..WatchState::default()
            };
            return;
        }
        // Every attempt to reconnect reports an error again.
        if listing.cut.is_none() {
            listing.cut = Some(at);
            self.watch_cuts += 1;
        }
        listing.error = error.map(|error| LastSeen::new(at, error));
    }

    fn app_request(&mut self, event: &Event, app: &App) {
        // A client that is frozen or shut down with its machine measures nothing.
        let off = self.client_off(app);
        let off = off.iter().map(|it| (it.start, it.end));
        let pauses: Vec<_> = off.chain(self.stalls.iter().copied()).collect();
        let requests = self.apps.entry(app.clone()).or_default();
        requests.extend(Request::of(event, &pauses));
    }

    /// Forgets what the clients on a machine measured while it was off. A fault is recorded only
    /// when it is verified.
    fn forget_while_off(&mut self, machine: &str) {
        let off = self.off(machine);
        for (app, requests) in &mut self.apps {
            if app
                .machine()
                .is_some_and(|sender| sender.as_str() == machine)
            {
                requests
                    .retain_mut(|request| off.iter().all(|it| request.survives(it.start, it.end)));
            }
        }
    }

    fn exit(&mut self, event: &Event, exit: &Exit) {
        let in_run = |time| event.at - self.age(event, &exit.node, time);
        self.exits.push(ContainerExit {
            started: exit.started.map(in_run),
            ended: exit.ended.map_or(event.at, in_run),
            reported: event.at,
            exit: exit.clone(),
        });
    }

    fn node(&mut self, at: Moment, name: &str, ready: Ready, reason: &str) {
        let node = self.nodes.entry(name.to_owned()).or_default();
        if node.turns.last().is_none_or(|(_, before)| *before != ready) {
            node.turns.push((at, ready));
        }
        node.ready = ready;
        reason.clone_into(&mut node.reason);
    }

    /// How long before an event the clock of a node showed this time.
    fn age(&self, event: &Event, node: &str, time: Timestamp) -> SignedDuration {
        let mut effects = self
            .active_faults(node)
            .flat_map(|fault| &fault.verb.effects);
        let skew = effects.find_map(|effect| match effect {
            Effect::ClockOffset(offset) => Some(*offset),
            _ => None,
        });
        let age = event.wall.duration_since(time);
        // Whatever the node's clock says, nothing is younger than its report.
        age.saturating_add(skew.unwrap_or_default())
            .max(SignedDuration::ZERO)
    }

    fn lease(&mut self, event: &Event, node: &str, renewed: Timestamp) {
        let ago = self.age(event, node, renewed);
        let renewed = event.wall.checked_sub(ago).unwrap_or(event.wall);
        let node = self.nodes.entry(node.to_owned()).or_default();
        // API servers can report an old renewal again.
        if node.renewals.last().is_none_or(|(_, last)| *last < renewed) {
            node.renewals.push((event.at - ago, renewed));
        }
    }

    fn disturb(&mut self, event: &Event) {
        let EventKind::Fault {
            step,
            verb,
            machine,
            begun,
            ..
        } = &event.what
        else {
            return;
        };
        let booted = verb.effects.iter().find_map(|effect| match effect {
            Effect::PoweredOn | Effect::Reset => Some(*begun),
            // Start times of pods are in whole seconds. A pod that started just before the reboot
            // must not count as restarted.
            Effect::Rebooted => begun.checked_add(SHUTDOWN).ok(),
            _ => None,
        });
        self.booted
            .extend(booted.map(|booted| (machine.clone(), booted)));
        let acted = if verb.reverts() { *begun } else { event.wall };
        self.last_step = self.last_step.max(Some(acted));
        // A step that acts on several machines injects one fault.
        let same = self
            .last_fault
            .as_ref()
            .is_some_and(|last| last.step == *step);
        if !verb.reverts() && !same {
            let leaders = self.leaders_at(*begun);
            self.last_fault = Some(LastFault {
                step: *step,
                verb: FaultAction::clone(verb),
                begun: *begun,
                leaders,
            });
        }
    }

    fn etcd(&mut self, at: Moment, etcd: &Etcd) {
        self.etcd_size = etcd.members.or(self.etcd_size);
        self.members.extend(
            etcd.member
                .iter()
                .map(|member| (member.clone(), etcd.machine.clone())),
        );
        if let (Some(term), Some(leader)) = (etcd.term, &etcd.leader) {
            // A member's term decreases only if etcd was restored from a snapshot.
            let restored = self
                .terms
                .insert(etcd.machine.clone(), term)
                .is_some_and(|before| before > term);
            if self
                .elections
                .last()
                .is_none_or(|last| last.term < term || restored && last.term != term)
            {
                self.elections.push(Election {
                    at,
                    term,
                    leader: leader.clone(),
                });
            }
        }
        let is_evidence =
            etcd.silence != Some(Silence::Unreachable) || self.halted(&etcd.machine).is_some();
        let seen = LastSeen::after(self.etcd.get(&etcd.machine), at, etcd, is_evidence);
        self.etcd.insert(etcd.machine.clone(), seen);
    }

    fn stream(&mut self, at: Moment, what: &EventKind) {
        let EventKind::Stream {
            state,
            gap,
            missed,
            repeated,
            relisted,
            error,
            ..
        } = what
        else {
            return;
        };
        let stream = &mut self.stream;
        stream.reported = at;
        stream.missed = *missed;
        stream.repeated = *repeated;
        stream.relisted = *relisted;
        stream
            .cuts
            .extend((*state == StreamState::Cut).then_some(at));
        if error.is_some() {
            stream.error.clone_from(error);
        }
        if *state == StreamState::Delivering {
            let reported = (!gap.is_zero()).then_some(at - *gap);
            if let Some(start) = reported.or(stream.gap_since).filter(|_| stream.begun) {
                stream.gaps.push((start, at));
            }
            stream.begun = true;
            stream.gap_since = None;
        } else {
            stream.gap_since.get_or_insert(at - *gap);
        }
    }
}
