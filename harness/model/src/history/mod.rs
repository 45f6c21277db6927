//! The state of the cluster over time, computed from the events of a run.
//!
//! [`History`] is a fold over [`Event`]s. The engine applies events as they arrive, and reports
//! replay them from the [`log`]. Both therefore derive checks and metrics from the same state. The
//! submodules compute outages, fault periods, pod liveness and split brains.
//!
//! A [`Moment`] is a time on the run clock, and a [`Timestamp`] is a time on the host clock. See
//! [`crate::event`] for the difference.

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
    Crash, Etcd, EtcdHash, Event, EventKind, Exit, ForcedDeletion, Pod, Ready, Readyz, Silence,
    StaleRead, StreamState, Test, WritesAudit,
};
use crate::slowness::slowness;
use crate::snapshot::Snapshot;
use crate::{App, Effect, Evaluation, FaultAction, Moment, SelectorRule, State, Unknown};

/// The minimum duration of a shutdown. No pod can restart sooner than this after a reboot begins.
const SHUTDOWN: SignedDuration = SignedDuration::from_secs(1);

/// The current and past state of the cluster, as observed during a run.
///
/// Build a history with [`History::of`], or incrementally with [`History::apply`].
#[derive(Debug, Default, Clone)]
pub struct History {
    /// The time of the latest event.
    pub now: Moment,
    /// Converts run times to the times shown in messages.
    pub clock: StepClock,
    /// The latest power state of each machine.
    pub machines: BTreeMap<String, State>,
    /// When each machine was last seen powered off.
    last_off: BTreeMap<String, Timestamp>,
    /// The status of each node.
    pub nodes: BTreeMap<String, NodeStatus>,
    /// The pods that currently exist, by name, except those that run to completion.
    pub pods: BTreeMap<String, Pod>,
    /// Every status reported for each pod, oldest first. Includes pods that run to completion.
    pod_reports: BTreeMap<String, Vec<(Moment, Pod)>>,
    /// All pod deletions, including those of pods that run to completion.
    pub deletions: Vec<PodDeletion>,
    /// The running pods that were deleted without a grace period.
    pub forced_deletions: Vec<LastSeen<ForcedDeletion>>,
    /// The desired replica count of each workload, keyed by [`Pod::owner`].
    pub replicas: BTreeMap<String, usize>,
    /// The first acknowledged write of each newly started client, by application.
    first_writes: BTreeMap<String, Vec<Request>>,
    /// The snapshot taken before the first fault.
    pub first_snapshot: Arc<Snapshot>,
    /// The latest snapshot taken for a diagnosis.
    pub snapshot: Arc<Snapshot>,
    /// The exits of containers that should have kept running.
    pub exits: Vec<ContainerExit>,
    /// The pod creations that the API rejected. Collected only after the last step.
    pub refusals: Vec<Refusal>,
    /// The names of all DaemonSets.
    pub daemon_sets: BTreeSet<String>,
    /// The latest status of each etcd member, by machine.
    pub etcd: BTreeMap<String, LastSeen<Etcd>>,
    /// The machine of each etcd member, by member ID.
    pub members: BTreeMap<String, String>,
    /// The length of the last known etcd member list. Without a quorum, etcd returns no list.
    pub etcd_size: Option<usize>,
    /// The latest Raft term of each etcd member, by machine.
    terms: BTreeMap<String, u64>,
    /// The etcd leader elections, oldest first. The first entry predates the start of observation.
    pub elections: Vec<Election>,
    /// The latest hashes of the etcd members' data.
    pub hash: Option<LastSeen<EtcdHash>>,
    /// The latest readiness of each API server, by machine.
    pub servers: BTreeMap<String, LastSeen<Readyz>>,
    /// The machines whose API server has reported its readiness at least once. The others may be
    /// unreachable from the host.
    pub known_servers: BTreeSet<String>,
    /// The API requests sent through the load balancer, in order of completion.
    pub requests: Vec<Request>,
    /// All faults, in order of verification.
    pub faults: Vec<FaultRecord>,
    /// When the last user procedure ended.
    pub last_procedure: Option<Timestamp>,
    /// The injection or revert in flight, if any.
    pub injection: Option<Injection>,
    /// The API writes sent through the load balancer, in order of completion.
    pub writes: Vec<Request>,
    /// The latest write audit of each application. The key `None` is the Kubernetes API.
    audits: BTreeMap<Option<String>, LastSeen<WritesAudit>>,
    /// The clients that have written to each application.
    clients: BTreeMap<String, BTreeSet<App>>,
    /// The reads that missed an acknowledged write to an application, in order of completion.
    pub stale_reads: Vec<LastSeen<StaleRead>>,
    /// The delivery record of the long-lived watch on [`writes`](Self::writes).
    pub deliveries: WatchDeliveries,
    /// The latest on-demand test of each check, keyed by [`Test::id`].
    pub tests: BTreeMap<String, LastSeen<Test>>,
    /// When a step last changed the cluster: a fault was verified, a revert began, or a user
    /// command ended. Kubelet reports from before this time are not trusted.
    pub last_step: Option<Timestamp>,
    /// When each machine last booted during the run.
    pub booted: BTreeMap<String, Timestamp>,
    /// The node and control plane components that were found in a crash loop, by name.
    pub crashed_components: BTreeMap<String, Crash>,
    /// The latest error from mounting a pod's volumes, by pod name without the namespace.
    pub volume_errors: BTreeMap<String, String>,
    /// The periods in which each machine's container runtime was unresponsive, oldest first.
    runtime_outages: BTreeMap<String, Vec<Range<Moment>>>,
    /// The machine that holds each control plane component's leader Lease, by component.
    pub leaders: BTreeMap<String, String>,
    /// Every value that `leaders` has had, with the time from which it applied, oldest first.
    leaders_since: Vec<(Timestamp, BTreeMap<String, String>)>,
    /// The successive holders of every other Lease, with the time each was seen, oldest first.
    holders: BTreeMap<String, Vec<(Timestamp, Option<LeaseHolder>)>>,
    /// Whether each machine holds the virtual IP.
    pub holds_virtual_ip: BTreeMap<String, LastSeen<bool>>,
    /// Every move of the virtual IP, as (time, new holder). Includes the initial holder.
    pub virtual_ip_moves: Vec<(Moment, String)>,
    /// The latest fault.
    pub last_fault: Option<LastFault>,
    /// Every selection of machines, oldest first.
    pub selections: Vec<SelectedMachines>,
    /// The machines of each selection that was named with `as`.
    pub named_selections: BTreeMap<String, Vec<String>>,
    /// The state of each watch, keyed by a name from [`crate::event::names`].
    pub watches: BTreeMap<String, WatchState>,
    /// The total number of watch disconnections.
    pub watch_cuts: usize,
    /// The requests of all other clients, in order of completion. See [`History::requests_of`].
    pub apps: BTreeMap<App, Vec<Request>>,
    /// The reasons why each client was unable to send requests, oldest first.
    pub unsent: BTreeMap<App, Vec<LastSeen<Unknown>>>,
    /// The periods in which Quorate itself was suspended, as (start, end).
    stalls: Vec<(Moment, Moment)>,
}

/// An observed value with the time of the observation. Dereferences to the value.
#[derive(Debug, Clone)]
pub struct LastSeen<T> {
    /// When the value was observed.
    pub at: Moment,
    /// When the value was first observed without changing since. Tracked only for API server
    /// readiness and on-demand tests; otherwise equal to `at`.
    pub first: Moment,
    /// When the subject was last observed conclusively. This is earlier than `at` if the latest
    /// attempt failed, for example because Quorate could not reach an etcd member.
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

    /// Creates the successor of `before`. An inconclusive observation inherits `last_evidence`.
    fn after(before: Option<&Self>, at: Moment, what: &T, is_evidence: bool) -> Self {
        let mut seen = Self::new(at, what);
        if !is_evidence {
            seen.last_evidence = before.map_or(Moment::START, |before| before.last_evidence);
        }
        seen
    }

    /// Stores this as the latest observation of `subject`, keeping `first` if the value is equal.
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

/// A container exit, with its times converted to the run clock.
#[derive(Debug, Clone)]
pub struct ContainerExit {
    /// When the container started.
    pub started: Option<Moment>,
    /// When the container exited.
    pub ended: Moment,
    /// When Kubernetes reported the exit.
    pub reported: Moment,
    /// The exit as Kubernetes reported it.
    pub exit: Exit,
}

/// The readiness and Lease renewals of a node.
#[derive(Debug, Default, Clone)]
pub struct NodeStatus {
    /// The current status of the Ready condition.
    pub ready: Ready,
    /// The condition's reason.
    pub reason: String,
    /// Every transition of the Ready condition, as (time, new status), oldest first.
    pub transitions: Vec<(Moment, Ready)>,
    /// Every renewal of the node Lease, as (run clock, host clock), oldest first.
    pub renewals: Vec<(Moment, Timestamp)>,
}

/// The machines that a step's selector resolved to.
#[derive(Debug, Clone)]
pub struct SelectedMachines {
    /// The index of the step.
    pub step: usize,
    /// The name given with `as`, by which later steps refer to the selection.
    pub name: Option<String>,
    /// The selector's rule.
    pub rule: SelectorRule,
    /// The names of the selected machines.
    pub machines: Vec<String>,
}

/// An etcd leader election.
#[derive(Debug, Clone)]
pub struct Election {
    /// When a member first reported the new leader.
    pub at: Moment,
    /// The Raft term of the leader.
    pub term: u64,
    /// The member ID of the new leader, in hexadecimal.
    pub leader: String,
}

/// The delivery record of the long-lived watch that should deliver each of Quorate's API writes.
#[derive(Debug, Default, Clone)]
pub struct WatchDeliveries {
    /// Whether the watch has been up to date at least once.
    pub begun: bool,
    /// When the watch last reported its state.
    pub reported: Moment,
    /// The start of the current gap in delivery, or `None` if the watch is up to date.
    pub gap_since: Option<Moment>,
    /// Earlier gaps in delivery, as (start, end).
    pub gaps: Vec<(Moment, Moment)>,
    /// The times at which the watch was disconnected.
    pub cuts: Vec<Moment>,
    /// The number of acknowledged writes that were never delivered.
    pub missed: u64,
    /// The number of duplicate deliveries.
    pub repeated: u64,
    /// The number of times that the watch could not resume and had to relist.
    pub relisted: u64,
    /// The latest error that disconnected the watch.
    pub error: Option<String>,
}

/// The holder of a Lease.
#[derive(Debug, Clone)]
pub struct LeaseHolder {
    /// The `holderIdentity` of the Lease.
    pub identity: String,
    /// When this holder was first observed.
    pub since: Moment,
}

/// The latest fault. A step that targets several machines counts as one fault.
#[derive(Debug, Clone)]
pub struct LastFault {
    /// The index of the step that injected the fault.
    pub step: Option<usize>,
    /// The injected fault.
    pub verb: FaultAction,
    /// When the injection began.
    pub begun: Timestamp,
    /// The value of [`History::leaders`] when the injection began.
    pub leaders: BTreeMap<String, String>,
}

/// The connection state of one of the observers' watches.
#[derive(Debug, Clone, Default)]
pub struct WatchState {
    /// When the watch last reported being up to date.
    pub at: Option<Moment>,
    /// When the watch was disconnected, or `None` if it is connected.
    pub cut: Option<Moment>,
    /// The latest error since the disconnection.
    pub error: Option<LastSeen<String>>,
}

impl History {
    /// Returns true if more than `time`, scaled by [`slowness()`], has passed since `at`.
    pub fn is_older(&self, at: Moment, time: Duration) -> bool {
        self.now - at > time * slowness()
    }

    /// Builds a history by applying `events` in order.
    pub fn of<'a>(events: impl IntoIterator<Item = &'a Event>) -> Self {
        let mut history = Self::default();
        events.into_iter().for_each(|event| history.apply(event));
        history
    }

    /// Returns the machines of the selection called `name`, or of the latest selection for `None`.
    /// The result is empty if there is no such selection.
    pub fn chosen(&self, name: Option<&str>) -> &[String] {
        match name {
            None => self
                .selections
                .last()
                .map_or(&[], |latest| &latest.machines),
            Some(name) => self.named_selections.get(name).map_or(&[], Vec::as_slice),
        }
    }

    /// Returns the holder of `lease` at time `at`.
    pub fn holder(&self, lease: &str, at: Timestamp) -> Option<&LeaseHolder> {
        let holders = self.holders.get(lease)?;
        let (_, holder) = holders.iter().rfind(|(since, _)| *since <= at)?;
        holder.as_ref()
    }

    /// Returns the value that [`leaders`](Self::leaders) had at time `at`.
    pub fn leaders_at(&self, at: Timestamp) -> BTreeMap<String, String> {
        let before = self.leaders_since.iter().rfind(|(since, _)| *since <= at);
        before
            .map(|(_, leaders)| leaders.clone())
            .unwrap_or_default()
    }

    /// Returns the state of `machine` if it is known not to be running.
    pub fn halted(&self, machine: &str) -> Option<State> {
        self.machines
            .get(machine)
            .copied()
            .filter(|state| *state != State::Running)
    }

    /// Returns the requests of any client, in order of completion.
    pub fn requests_of(&self, app: &App) -> &[Request] {
        match app {
            App::ApiWriter => &self.writes,
            _ if *app == App::API => &self.requests,
            _ => self.apps.get(app).map_or(&[], Vec::as_slice),
        }
    }

    /// Returns the latest write audit of an application, or of the Kubernetes API for `None`.
    pub fn audit(&self, of: Option<&str>) -> Option<&LastSeen<WritesAudit>> {
        self.audits.get(&of.map(str::to_owned))
    }

    /// Returns the names of the applications that clients have written to.
    pub fn applications(&self) -> impl Iterator<Item = &str> {
        self.clients.keys().map(String::as_str)
    }

    /// Returns the clients that have written to `application`.
    pub fn clients(&self, application: &str) -> impl Iterator<Item = &App> + use<'_> {
        self.clients.get(application).into_iter().flatten()
    }

    /// Returns the periods in which the client's machine was [off](Self::off).
    pub fn client_off(&self, client: &App) -> Periods {
        client
            .machine()
            .map(|machine| self.off(machine.as_str()))
            .unwrap_or_default()
    }

    /// Returns the periods in which Quorate itself was suspended.
    pub fn stall_periods(&self) -> Periods {
        self.stalls
            .iter()
            .map(|(start, end)| *start..*end)
            .collect()
    }

    /// Returns true if a stall overlaps `from..to`.
    pub fn overlaps_stall(&self, from: Moment, to: Moment) -> bool {
        self.stalls
            .iter()
            .any(|(start, end)| from < *end && to > *start)
    }

    /// Returns the total time that Quorate was stalled within `from..to`.
    pub fn stall_duration(&self, from: Moment, to: Moment) -> Duration {
        self.stalls
            .iter()
            .map(|(start, end)| end.min(to) - start.max(from))
            .sum()
    }

    /// Returns the periods within `from..to` in which the long-lived watch was not known to
    /// deliver.
    pub fn watch_gaps(&self, from: Moment, to: Moment) -> Periods {
        let ongoing_gap = self
            .deliveries
            .gap_since
            .filter(|_| self.deliveries.begun)
            .map(|start| (start, to));
        let mut gaps: Vec<_> = self
            .deliveries
            .gaps
            .iter()
            .copied()
            .chain(ongoing_gap)
            .collect();
        // During an API outage there are no writes to deliver, so the watch cannot detect a gap
        // itself. Count the parts of each outage in which no write succeeded.
        for outage in Outage::among(&self.requests, from, to) {
            let write_times = api::ended_since(&self.writes, outage.start).iter();
            let write_times = write_times
                .take_while(|write| write.done <= outage.end)
                .filter_map(|write| write.ok.then_some(write.done));
            let starts = [outage.start].into_iter().chain(write_times.clone());
            let parts = starts.zip(write_times.chain([outage.end]));
            gaps.extend(parts.filter(|(start, end)| *end - *start >= MIN_OUTAGE));
        }
        gaps.into_iter()
            .map(|(start, end)| start.max(from)..end.min(to))
            .collect()
    }

    /// Returns the faults on `machine` that are still active.
    pub fn active_faults(&self, machine: &str) -> impl Iterator<Item = &FaultRecord> {
        self.faults
            .iter()
            .filter(move |fault| fault.machine == machine && fault.over.is_none())
    }

    /// Returns the periods in which the container runtime of `machine` was unresponsive, oldest
    /// first. An ongoing outage ends at [`Moment::NEVER`].
    pub fn runtime_outages(&self, machine: &str) -> &[Range<Moment>] {
        self.runtime_outages.get(machine).map_or(&[], Vec::as_slice)
    }

    /// Updates the history with the next event. Events must be applied in recording order.
    pub fn apply(&mut self, event: &Event) {
        self.now = self.now.max(event.at);
        self.clock.apply(event);
        match &event.what {
            EventKind::Node {
                node,
                ready,
                reason,
                ..
            } => self.apply_node(event.at, node, *ready, reason),
            EventKind::NodeLease { node, renewed } => self.apply_lease(event, node, *renewed),
            EventKind::Pod(pod) => self.pod(event.at, pod),
            EventKind::Scale { owner, replicas } => {
                self.replicas.insert(owner.clone(), *replicas);
            }
            EventKind::ForcedDeletion(deletion) => {
                self.forced_deletions
                    .push(LastSeen::new(event.at, deletion));
            }
            EventKind::Exit(exit) => self.apply_exit(event, exit),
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
            } => self.apply_leader(event.wall, component, machine.as_deref()),
            EventKind::Lease { lease, holder } => {
                let holders = self.holders.entry(lease.clone()).or_default();
                let holder = holder.clone().map(|identity| LeaseHolder {
                    identity,
                    since: event.at,
                });
                holders.push((event.wall, holder));
            }
            EventKind::VirtualIp { machine, held } => {
                self.holds_virtual_ip
                    .insert(machine.clone(), LastSeen::new(event.at, held));
                if *held
                    && self
                        .virtual_ip_moves
                        .last()
                        .is_none_or(|(_, last)| last != machine)
                {
                    self.virtual_ip_moves.push((event.at, machine.clone()));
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
            } => self.apply_watch(event.at, of, *connected, error.as_ref()),
            EventKind::ApiSample { .. } => self.requests.extend(Request::of(event, &self.stalls)),
            EventKind::AppSample { app, .. } => self.apply_app_request(event, app),
            EventKind::Unsent { client, unknown } => {
                self.unsent
                    .entry(client.clone())
                    .or_default()
                    .push(LastSeen::new(event.at, unknown));
            }
            EventKind::Stall { from, to } => self.record_stall(*from, *to),
            EventKind::Etcd(etcd) => self.apply_etcd(event.at, etcd),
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
                self.apply_app_request(event, &client);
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
            EventKind::Crash(crash) if crash.pod.is_none() => {
                self.crashed_components
                    .insert(crash.name.clone(), crash.clone());
            }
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
            EventKind::Warning {
                object,
                reason,
                message,
                ..
            } if reason == "FailedMount" || reason == "FailedAttachVolume" => {
                self.volume_errors
                    .insert(object.name.clone(), message.clone());
            }
            EventKind::PodsHit { machine, pods } => {
                if let Some(fault) = self
                    .faults
                    .iter_mut()
                    .rfind(|fault| fault.machine == *machine)
                {
                    fault.pods.clone_from(pods);
                }
            }
            EventKind::Runtime { machine, responds } => {
                self.apply_runtime(event.at, machine, *responds);
            }
            EventKind::StaleRead(read) => self.stale_reads.push(LastSeen::new(event.at, read)),
            EventKind::WritesAudit(audit) => {
                self.audits
                    .insert(audit.of.clone(), LastSeen::new(event.at, audit));
            }
            EventKind::Stream { .. } => self.apply_stream(event.at, &event.what),
            EventKind::Test(test) if !self.overlaps_stall(test.began, event.at) => {
                self.apply_test(event.at, test);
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
                self.update_after_fault(event);
            }
            _ => {}
        }
    }

    /// Records that Quorate was suspended during `from..to`, and discards the failures and
    /// latencies that clients measured in that period.
    pub fn record_stall(&mut self, from: Moment, to: Moment) {
        // The engine's monitor calls this directly, before the `Stall` event arrives.
        if self.stalls.contains(&(from, to)) {
            return;
        }
        self.stalls.push((from, to));
        for requests in [&mut self.requests, &mut self.writes]
            .into_iter()
            .chain(self.apps.values_mut())
        {
            requests.retain_mut(|request| request.adjust_for_stall(from, to));
        }
    }

    fn apply_test(&mut self, at: Moment, test: &Test) {
        let is_evidence = !matches!(test.evaluation, Evaluation::Unknown(_));
        LastSeen::after(self.tests.get(&test.id), at, test, is_evidence)
            .replace(&test.id, &mut self.tests);
    }

    fn apply_runtime(&mut self, at: Moment, machine: &str, responds: bool) {
        let outages = self.runtime_outages.entry(machine.to_owned()).or_default();
        match outages.last_mut().filter(|last| last.end == Moment::NEVER) {
            Some(ongoing) if responds => ongoing.end = at,
            None if !responds => outages.push(at..Moment::NEVER),
            _ => {}
        }
    }

    fn apply_leader(&mut self, wall: Timestamp, component: &str, machine: Option<&str>) {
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

    fn apply_watch(&mut self, at: Moment, resource: &str, connected: bool, error: Option<&String>) {
        let watch = self.watches.entry(resource.to_owned()).or_default();
        if connected {
            *watch = WatchState {
                at: Some(at),
                ..WatchState::default()
            };
            return;
        }
        // Every failed reconnection reports an error, so count only the first.
        if watch.cut.is_none() {
            watch.cut = Some(at);
            self.watch_cuts += 1;
        }
        watch.error = error.map(|error| LastSeen::new(at, error));
    }

    fn apply_app_request(&mut self, event: &Event, app: &App) {
        // A client cannot measure anything while its machine is off or paused.
        let off = self.client_off(app);
        let off = off.iter().map(|period| (period.start, period.end));
        let pauses: Vec<_> = off.chain(self.stalls.iter().copied()).collect();
        let requests = self.apps.entry(app.clone()).or_default();
        requests.extend(Request::of(event, &pauses));
    }

    /// Discards the failures and latencies that clients on `machine` measured while it was off.
    /// They can already be in the history, because a fault is recorded only after verification.
    fn forget_while_off(&mut self, machine: &str) {
        let off = self.off(machine);
        for (app, requests) in &mut self.apps {
            if app
                .machine()
                .is_some_and(|sender| sender.as_str() == machine)
            {
                requests.retain_mut(|request| {
                    off.iter()
                        .all(|period| request.adjust_for_stall(period.start, period.end))
                });
            }
        }
    }

    fn apply_exit(&mut self, event: &Event, exit: &Exit) {
        let in_run = |time| event.at - self.timestamp_age(event, &exit.node, time);
        self.exits.push(ContainerExit {
            started: exit.started.map(in_run),
            ended: exit.ended.map_or(event.at, in_run),
            reported: event.at,
            exit: exit.clone(),
        });
    }

    fn apply_node(&mut self, at: Moment, name: &str, ready: Ready, reason: &str) {
        let node = self.nodes.entry(name.to_owned()).or_default();
        if node
            .transitions
            .last()
            .is_none_or(|(_, before)| *before != ready)
        {
            node.transitions.push((at, ready));
        }
        node.ready = ready;
        reason.clone_into(&mut node.reason);
    }

    /// Returns the age of a timestamp from `node` as of `event`, corrected for injected clock skew.
    fn timestamp_age(&self, event: &Event, node: &str, time: Timestamp) -> SignedDuration {
        let mut effects = self
            .active_faults(node)
            .flat_map(|fault| &fault.verb.effects);
        let skew = effects.find_map(|effect| match effect {
            Effect::ClockOffset(offset) => Some(*offset),
            _ => None,
        });
        let age = event.wall.duration_since(time);
        // Even with a skewed clock, nothing can happen after it was reported.
        age.saturating_add(skew.unwrap_or_default())
            .max(SignedDuration::ZERO)
    }

    fn apply_lease(&mut self, event: &Event, node: &str, renewed: Timestamp) {
        let ago = self.timestamp_age(event, node, renewed);
        let renewed = event.wall.checked_sub(ago).unwrap_or(event.wall);
        let node = self.nodes.entry(node.to_owned()).or_default();
        // An API server can deliver an old renewal again.
        if node.renewals.last().is_none_or(|(_, last)| *last < renewed) {
            node.renewals.push((event.at - ago, renewed));
        }
    }

    fn update_after_fault(&mut self, event: &Event) {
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
            // Pod start times are in whole seconds. The margin keeps a pod that started just before
            // the reboot from counting as restarted.
            Effect::Rebooted => begun.checked_add(SHUTDOWN).ok(),
            _ => None,
        });
        self.booted
            .extend(booted.map(|booted| (machine.clone(), booted)));
        let acted = if verb.reverts() { *begun } else { event.wall };
        self.last_step = self.last_step.max(Some(acted));
        // A step that targets several machines records one event per machine, but is one fault.
        let is_same_step = self
            .last_fault
            .as_ref()
            .is_some_and(|last| last.step == *step);
        if !verb.reverts() && !is_same_step {
            let leaders = self.leaders_at(*begun);
            self.last_fault = Some(LastFault {
                step: *step,
                verb: FaultAction::clone(verb),
                begun: *begun,
                leaders,
            });
        }
    }

    fn apply_etcd(&mut self, at: Moment, etcd: &Etcd) {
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

    fn apply_stream(&mut self, at: Moment, what: &EventKind) {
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
        let stream = &mut self.deliveries;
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
