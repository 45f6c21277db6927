//! Test helpers that build a history event by event and assert the results of checks.

use std::path::Path;

use jiff::{SignedDuration, Timestamp};
use quorate_builder::topology::LoadOptions;
use quorate_engine::scenario::load_topology;
use quorate_model::event::{Etcd, EtcdHash, Event, EventKind, Pod, Ready, Silence, Window, names};
use quorate_model::history::History;
use quorate_model::{Cluster, Evaluation, FaultAction, Moment, Obstacle, Placement, State};

use crate::check::{Check, DaemonSet, DeclaredInvariant, Invariant, ThresholdEvaluator, evaluate};

pub(in crate::check) const MASTERS: [&str; 3] = ["master1", "master2", "master3"];

pub(in crate::check) fn wall(at: f64) -> Timestamp {
    let start: Timestamp = "2026-11-23T06:00:00Z".parse().unwrap();
    start + SignedDuration::from_millis((at * 1e3).round() as i64)
}

pub(in crate::check) fn cluster() -> Cluster {
    let file =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios/topologies/stacked-3.yaml");
    load_topology(Some(&file), &LoadOptions::default()).unwrap()
}

/// Returns a running, ready pod.
pub(in crate::check) fn running_pod(owner: &str, name: &str, node: Option<&str>) -> Pod {
    Pod {
        owner: owner.into(),
        pod: name.into(),
        uid: String::new(),
        node: node.map(Into::into),
        phase: "Running".to_owned(),
        ready: true,
        terminating: false,
        address: None,
        started: None,
        first_started: None,
        restart_policy: Default::default(),
        reports_readiness: false,
    }
}

/// Returns the message of a violation that is detectable while the run is in progress.
pub(super) fn violation(
    invariant: &Invariant,
    cluster: &Cluster,
    history: &History,
    since: f64,
) -> Option<String> {
    match invariant
        .check()
        .map(|check| evaluate(check, cluster, history, Moment::from_secs(since)))
    {
        Some(Evaluation::False(mismatch)) => Some(mismatch.reason),
        _ => with_threshold(invariant, history, since, history.now, |threshold| {
            threshold.violation_since(Moment::from_secs(since))
        })
        .map(|violation| violation.message),
    }
}

/// Returns the message of a violation at the end of the run.
pub(super) fn final_violation(
    invariant: &Invariant,
    history: &History,
    since: f64,
) -> Option<String> {
    with_threshold(invariant, history, since, history.now, |threshold| {
        threshold.measure()?.violation
    })
    .map(|violation| violation.message)
}

/// Returns the measured value of a threshold, such as the longest outage in seconds.
pub(super) fn measured(invariant: &Invariant, history: &History, since: f64) -> f64 {
    with_threshold(invariant, history, since, history.now, |threshold| {
        threshold.measure().unwrap().measurement.value
    })
}

/// Returns the time at which a violation began, in seconds.
pub(super) fn began(invariant: &Invariant, history: &History, since: f64) -> Option<f64> {
    with_threshold(invariant, history, since, history.now, |threshold| {
        threshold
            .measure()?
            .violation?
            .began
            .map(Moment::since_start)
    })
}

/// Calls `query` with `invariant` applied between `from` and now, with an empty `except` list.
pub(super) fn with_threshold<T>(
    invariant: &Invariant,
    history: &History,
    from: f64,
    steps_ended: Moment,
    query: impl FnOnce(ThresholdEvaluator<'_>) -> T,
) -> T {
    let always = DeclaredInvariant {
        invariant: invariant.clone(),
        line: 1,
        known_failure: None,
        except: Vec::new(),
    };
    query(ThresholdEvaluator {
        always: &always,
        cluster: &cluster(),
        history,
        window: Window {
            from: Moment::from_secs(from),
            last_step_ended: Some(history.now),
            steps_ended,
            to: history.now,
        },
    })
}

/// Builds a history. All times are in seconds since the start of the run.
#[derive(Default, Clone)]
pub(in crate::check) struct HistoryBuilder(pub(in crate::check) History);

impl HistoryBuilder {
    /// A healthy cluster at 10 s: all nodes are Ready with fresh Leases, every master has one pod,
    /// and the etcd members agree.
    pub(in crate::check) fn healthy() -> Self {
        let mut builder = Self::default();
        for master in MASTERS {
            builder = builder
                .node(10.0, master, Ready::True)
                .lease(10.0, master, 9.0)
                .pod(10.0, &format!("sh-cgi-{master}"), Some(master), 8.0)
                .etcd(10.0, master, Ok(("1", 3)));
        }
        builder
            .daemon_set(10.0, true)
            .listed(10.0)
            .hashes(10.0, &[("master1", 7), ("master2", 7), ("master3", 7)])
    }

    pub(in crate::check) fn add(mut self, at: f64, what: EventKind) -> Self {
        self.0.apply(&Event {
            at: Moment::from_secs(at),
            wall: wall(at),
            kind: what,
        });
        self
    }

    pub(in crate::check) fn node(self, at: f64, node: &str, ready: Ready) -> Self {
        let reason = if ready == Ready::True {
            "KubeletReady"
        } else {
            "NodeStatusUnknown"
        };
        self.add(
            at,
            EventKind::Node {
                node: node.into(),
                ready,
                reason: reason.into(),
                roles: vec!["master".into()],
            },
        )
    }

    pub(in crate::check) fn lease(self, at: f64, node: &str, renewed: f64) -> Self {
        self.add(
            at,
            EventKind::NodeLease {
                node: node.into(),
                renewed: wall(renewed),
            },
        )
    }

    /// Renews the node Leases of all masters.
    pub(in crate::check) fn leases(self, at: f64) -> Self {
        MASTERS
            .iter()
            .fold(self, |builder, master| builder.lease(at, master, at))
    }

    pub(in crate::check) fn runtime(self, at: f64, machine: &str, responds: bool) -> Self {
        let machine = machine.into();
        self.add(at, EventKind::Runtime { machine, responds })
    }

    pub(in crate::check) fn daemon_set(self, at: f64, exists: bool) -> Self {
        self.add(
            at,
            EventKind::DaemonSet {
                name: "sh-cgi".into(),
                exists,
                desired: 3,
                ready: 3,
            },
        )
    }

    /// Records a running, ready pod of the `sh-cgi` DaemonSet.
    pub(in crate::check) fn pod(
        self,
        at: f64,
        pod: &str,
        node: Option<&str>,
        started: f64,
    ) -> Self {
        self.pod_with_status(at, pod, node, started, "Running", true, false)
    }

    #[allow(clippy::too_many_arguments)]
    pub(in crate::check) fn pod_with_status(
        self,
        at: f64,
        pod: &str,
        node: Option<&str>,
        started: f64,
        phase: &str,
        ready: bool,
        terminating: bool,
    ) -> Self {
        let what = EventKind::Pod(Pod {
            phase: phase.into(),
            ready,
            terminating,
            started: Some(wall(started)),
            ..running_pod("sh-cgi", pod, node)
        });
        self.add(at, what)
    }

    pub(in crate::check) fn owned_pod(
        self,
        owner: &str,
        at: f64,
        pod: &str,
        node: Option<&str>,
        started: f64,
    ) -> Self {
        self.pod_with_owner(owner, at, pod, node, started, false)
    }

    pub(in crate::check) fn terminating_pod(
        self,
        owner: &str,
        at: f64,
        pod: &str,
        node: &str,
    ) -> Self {
        self.pod_with_owner(owner, at, pod, Some(node), 8.0, true)
    }

    fn pod_with_owner(
        self,
        owner: &str,
        at: f64,
        pod: &str,
        node: Option<&str>,
        started: f64,
        terminating: bool,
    ) -> Self {
        let pod = Pod {
            ready: !terminating,
            terminating,
            started: Some(wall(started)),
            ..running_pod(owner, pod, node)
        };
        self.add(at, EventKind::Pod(pod))
    }

    /// Records the status of an etcd member: its leader and member count, or an error.
    pub(in crate::check) fn etcd(
        self,
        at: f64,
        machine: &str,
        status: Result<(&str, usize), &str>,
    ) -> Self {
        let (leader, members) = status.map_or((None, None), |(leader, members)| {
            (Some(leader.to_owned()), Some(members))
        });
        let machine = machine.into();
        let error = status.err().map(str::to_owned);
        self.add(
            at,
            EventKind::Etcd(Etcd {
                machine,
                healthy: status.is_ok(),
                leader,
                members,
                error,
                silence: status.err().map(|_| Silence::Down),
                ..Etcd::default()
            }),
        )
    }

    /// Records that an etcd member did not respond.
    pub(super) fn silent(self, at: f64, machine: &str, silence: Silence) -> Self {
        let error = Some("no answer".to_owned());
        self.add(
            at,
            EventKind::Etcd(Etcd {
                machine: machine.into(),
                error,
                silence: Some(silence),
                ..Etcd::default()
            }),
        )
    }

    pub(in crate::check) fn machine(self, at: f64, machine: &str, state: State) -> Self {
        self.add(
            at,
            EventKind::Machine {
                machine: machine.into(),
                state,
                proof: String::new(),
                since: None,
            },
        )
    }

    /// Records each member's hash at revision 100. master3 is always listed as lagging, which
    /// matters only if `hashes` omits it.
    pub(in crate::check) fn hashes(self, at: f64, hashes: &[(&str, u32)]) -> Self {
        let hashes = hashes
            .iter()
            .map(|(machine, hash)| ((*machine).into(), *hash))
            .collect();
        self.add(
            at,
            EventKind::EtcdHash(EtcdHash {
                revision: 100,
                hashes,
                behind: ["master3".into()].into(),
            }),
        )
    }

    /// Records that all watches have listed their objects.
    pub(in crate::check) fn listed(self, at: f64) -> Self {
        let all = [
            names::NODES,
            names::LEASES,
            names::DAEMON_SETS,
            names::DEPLOYMENTS,
            names::STATEFUL_SETS,
            names::REPLICA_SETS,
            names::PODS,
            names::COMPONENT_LEASES,
        ];
        all.into_iter().fold(self, |builder, resource| {
            builder.add(
                at,
                EventKind::Watch {
                    of: resource.into(),
                    connected: true,
                    error: None,
                },
            )
        })
    }

    pub(in crate::check) fn watch_disconnected(self, at: f64, resource: &str, error: &str) -> Self {
        self.add(
            at,
            EventKind::Watch {
                of: resource.into(),
                connected: false,
                error: Some(error.into()),
            },
        )
    }

    /// Reports every pod again, after `change` has modified it.
    pub(in crate::check) fn with_each_pod(mut self, change: impl Fn(&mut Pod)) -> Self {
        let at = self.0.now.since_start();
        for mut pod in self.0.pods.current().clone().into_values() {
            change(&mut pod);
            self = self.add(at, EventKind::Pod(pod));
        }
        self
    }

    /// Records a fault or revert that began at `begun` and was verified at `at`.
    pub(in crate::check) fn fault(
        self,
        begun: f64,
        at: f64,
        action: FaultAction,
        machine: &str,
    ) -> Self {
        let active = self
            .0
            .faults
            .iter()
            .filter(|fault| fault.machine == machine && fault.is_active());
        let reverted = active
            .map(|fault| fault.action.clone())
            .filter(|active| action.ends(active))
            .collect();
        let machine = machine.into();
        let proof = String::new();
        let begun = wall(begun);
        self.add(
            at,
            EventKind::Fault {
                step: None,
                action: Box::new(action),
                machine,
                reverted,
                begun,
                proof,
            },
        )
    }

    /// Records an API request that was sent at `sent` and completed at `done`.
    pub(in crate::check) fn sample(self, sent: f64, done: f64, ok: bool) -> Self {
        let error = (!ok).then(|| "connection refused".to_owned());
        let latency_ms = (done - sent) * 1000.0;
        self.add(
            done,
            EventKind::ApiSample {
                ok,
                status: None,
                latency_ms,
                server: None,
                error,
            },
        )
    }

    /// Records an API request that was routed to `server` and completed after `latency` seconds.
    pub(in crate::check) fn sample_from(
        self,
        sent: f64,
        latency: f64,
        server: &str,
        ok: bool,
    ) -> Self {
        let error = (!ok).then(|| "no answer within 4s".to_owned());
        let latency_ms = latency * 1000.0;
        let server = Some(server.into());
        self.add(
            sent + latency,
            EventKind::ApiSample {
                ok,
                status: None,
                latency_ms,
                server,
                error,
            },
        )
    }

    /// Asserts that `obstacle` makes the result unknown, and returns the reason. It must mention all
    /// `facts`, such as machines and figures.
    #[track_caller]
    pub(in crate::check) fn assert_unknown(
        &self,
        check: &Check,
        since: f64,
        obstacle: Obstacle,
        facts: &[&str],
    ) -> String {
        match evaluate(check, &cluster(), &self.0, Moment::from_secs(since)) {
            Evaluation::Unknown(unknown) if unknown.obstacle == obstacle => {
                mentioning(unknown.reason, facts)
            }
            other => panic!("expected an unknown result because of {obstacle:?}, got {other:?}"),
        }
    }

    pub(in crate::check) fn assert_true(&self, check: &Check, since: f64) {
        assert_eq!(
            evaluate(check, &cluster(), &self.0, Moment::from_secs(since)),
            Evaluation::True
        );
    }

    /// Asserts that the check is false, and returns the reason. It must mention all `facts`.
    #[track_caller]
    pub(in crate::check) fn assert_false(
        &self,
        check: &Check,
        since: f64,
        facts: &[&str],
    ) -> String {
        match evaluate(check, &cluster(), &self.0, Moment::from_secs(since)) {
            Evaluation::False(mismatch) => mentioning(mismatch.reason, facts),
            other => panic!("expected a false result, got {other:?}"),
        }
    }
}

#[track_caller]
fn mentioning(reason: String, facts: &[&str]) -> String {
    for fact in facts {
        assert!(reason.contains(fact), "`{fact}` is not in: {reason}");
    }
    reason
}

pub(in crate::check) fn one_pod_per_master() -> Check {
    Check::new(DaemonSet {
        name: "sh-cgi".into(),
        pods: Placement::OnePerMaster,
    })
}
