//! Event logs for tests: recordings of real runs, and a builder for small synthetic logs.

use std::fs::File;
use std::io::BufReader;
use std::path::Path;
use std::time::Duration;

use flate2::read::GzDecoder;
use jiff::{SignedDuration, Timestamp};
use quorate_model::comparison::{
    Comparison, Conclusion, Difference, MetricResult, Side, Spread, Unit,
};
use quorate_model::event::{
    Etcd, Event, EventKind, FORMAT, FileRole, Phase, Ready, SpanId, Stage, StreamState, Verdict,
};
use quorate_model::history::log;
use quorate_model::{FaultAction, MachineName, Moment, Object, State, Symptom};

/// Builds an event log. Events can be added in any order.
pub(crate) struct LogBuilder {
    events: Vec<Event>,
    spans: u32,
}

/// A task with its start and end times.
pub(crate) struct Work<'a> {
    pub(crate) phase: Phase,
    pub(crate) title: &'a str,
    pub(crate) from: f64,
    pub(crate) to: f64,
    pub(crate) machine: Option<&'a str>,
    pub(crate) step: Option<usize>,
    pub(crate) stage: Option<Stage>,
    pub(crate) verdict: Verdict,
    pub(crate) message: Option<&'a str>,
}

/// Returns a task that passes.
pub(crate) fn work(phase: Phase, title: &str, from: f64, to: f64) -> Work<'_> {
    Work {
        phase,
        title,
        from,
        to,
        machine: None,
        step: None,
        stage: None,
        verdict: Verdict::Passed,
        message: None,
    }
}

/// Returns the wall-clock time `at` seconds into the run.
pub(crate) fn wall(at: f64) -> Timestamp {
    let start: Timestamp = "2026-11-23T06:01:34Z".parse().expect("a time");
    start + SignedDuration::from_millis((at * 1e3).round() as i64)
}

impl LogBuilder {
    pub(crate) fn new(scenario: &str) -> Self {
        let mut log = Self {
            events: Vec::new(),
            spans: 0,
        };
        log.add(
            0.0,
            EventKind::RunStarted {
                description: None,
                test: None,
                directory: None,
                format: FORMAT,
                run: "20261123-0601-k3x9".to_owned(),
                version: "0.1.0".to_owned(),
                scenario: scenario.to_owned(),
                path: format!("scenarios/{scenario}.yaml"),
                text: format!("name: {scenario}\n"),
                seed: 7,
                cluster: None,
                options: Vec::new(),
            },
        );
        log
    }

    pub(crate) fn add(&mut self, at: f64, what: EventKind) {
        self.events.push(Event {
            at: Moment::from_secs(at).rounded(),
            wall: wall(at),
            kind: what,
        });
    }

    pub(crate) fn work(
        &mut self,
        Work {
            phase,
            title,
            from,
            to,
            machine,
            step,
            stage,
            verdict,
            message,
        }: &Work<'_>,
    ) {
        self.spans += 1;
        let span = SpanId(self.spans);
        let phase = *phase;
        let step = *step;
        let verdict = *verdict;
        let title = (*title).to_owned();
        let machine = machine.map(Into::into);
        let message = message.map(str::to_owned);
        self.add(
            *from,
            EventKind::SpanStarted {
                span,
                phase,
                title,
                machine,
                step,
                stage: *stage,
            },
        );
        self.add(
            *to,
            EventKind::SpanEnded {
                span,
                verdict,
                took: Moment::from_secs(*to) - Moment::from_secs(*from),
                message,
            },
        );
    }

    pub(crate) fn sample(&mut self, at: f64, ok: bool, latency_ms: f64) {
        let error = (!ok).then(|| "connection reset by peer".to_owned());
        self.add(
            at,
            EventKind::ApiSample {
                ok,
                status: ok.then_some(200),
                latency_ms,
                server: None,
                error,
            },
        );
    }

    pub(crate) fn write(&mut self, at: f64, acknowledged: bool) {
        let seq = 1;
        let object = "w-1".to_owned();
        self.add(
            at,
            EventKind::Write {
                seq,
                object,
                acknowledged,
                revision: None,
                latency_ms: 4.0,
                error: None,
            },
        );
    }

    pub(crate) fn stream(&mut self, at: f64, state: StreamState, gap: f64) {
        let error = (state == StreamState::Cut).then(|| "its server ended it".to_owned());
        let revision = 7;
        let delivered = 7;
        self.add(
            at,
            EventKind::Stream {
                state,
                gap: Duration::from_secs_f64(gap),
                revision,
                delivered,
                missed: 0,
                repeated: 0,
                relisted: 0,
                error,
            },
        );
    }

    pub(crate) fn file(
        &mut self,
        at: f64,
        path: &str,
        role: FileRole,
        machine: Option<&str>,
        text: Option<&str>,
    ) {
        let path = path.to_owned();
        self.add(
            at,
            EventKind::File {
                path,
                role,
                machine: machine.map(Into::into),
                text: text.map(str::to_owned),
            },
        );
    }

    pub(crate) fn node(&mut self, at: f64, node: &str, ready: Ready) {
        let reason = if ready == Ready::True {
            "KubeletReady"
        } else {
            "NodeStatusUnknown"
        }
        .to_owned();
        let roles = vec!["control-plane".to_owned()];
        self.add(
            at,
            EventKind::Node {
                node: node.into(),
                ready,
                reason,
                roles,
            },
        );
    }

    /// Adds a watch interruption, or a reconnection if `error` is `None`.
    pub(crate) fn watch(&mut self, at: f64, of: &str, error: Option<&str>) {
        let of = of.to_owned();
        let connected = error.is_none();
        let error = error.map(str::to_owned);
        self.add(
            at,
            EventKind::Watch {
                of,
                connected,
                error,
            },
        );
    }

    pub(crate) fn lease(&mut self, at: f64, node: &str, renewed: f64) {
        self.add(
            at,
            EventKind::NodeLease {
                node: node.into(),
                renewed: wall(renewed),
            },
        );
    }

    /// Adds an etcd member that follows `leader`. Terms increase alphabetically with the leader's
    /// ID.
    pub(crate) fn etcd(&mut self, at: f64, machine: &str, member: &str, leader: &str) {
        let term = leader.bytes().next().map(u64::from);
        let machine = machine.into();
        let member = Some(member.to_owned());
        let leader = Some(leader.to_owned());
        self.add(
            at,
            EventKind::Etcd(Etcd {
                machine,
                healthy: true,
                member,
                leader,
                term,
                ..Etcd::default()
            }),
        );
    }

    /// Adds the injection or revert of a fault.
    pub(crate) fn fault(&mut self, at: f64, action: FaultAction, machine: &str) {
        self.fault_since(at, at, action, machine);
    }

    /// Like [`Self::fault`], for a fault that began before it was confirmed.
    pub(crate) fn fault_since(&mut self, begun: f64, at: f64, action: FaultAction, machine: &str) {
        let machine = machine.into();
        let proof = "seen".to_owned();
        self.add(
            at,
            EventKind::Fault {
                step: None,
                action: Box::new(action),
                machine,
                reverted: Vec::new(),
                begun: wall(begun),
                proof,
            },
        );
    }

    pub(crate) fn machine(&mut self, at: f64, machine: &str, state: State) {
        self.add(
            at,
            EventKind::Machine {
                machine: machine.into(),
                state,
                proof: "seen".to_owned(),
                since: None,
            },
        );
    }

    pub(crate) fn warning(&mut self, at: f64, object: &str, reason: &str, message: &str) {
        let (kind, name) = object.split_once(' ').expect("a kind and a name");
        let object = Object::core(kind, "default", name);
        let [reason, message] = [reason, message].map(str::to_owned);
        self.add(
            at,
            EventKind::Warning {
                object,
                reason,
                message,
                since: wall(at),
                pending: false,
            },
        );
    }

    pub(crate) fn end(&mut self, at: f64, verdict: Verdict, reason: &str) {
        self.end_with(at, verdict, reason, None);
    }

    pub(crate) fn end_with(
        &mut self,
        at: f64,
        verdict: Verdict,
        reason: &str,
        symptom: Option<Symptom>,
    ) {
        self.add(
            at,
            EventKind::RunEnded {
                verdict,
                reason: reason.to_owned(),
                symptom,
                error: None,
            },
        );
    }

    /// Returns the events in chronological order, with each revert listing the faults that it
    /// ended.
    pub(crate) fn finish(mut self) -> Vec<Event> {
        self.events
            .sort_by(|one, other| one.at.total_cmp(&other.at));
        let mut active: Vec<(MachineName, FaultAction)> = Vec::new();
        for event in &mut self.events {
            let EventKind::Fault {
                machine,
                action,
                reverted,
                ..
            } = &mut event.kind
            else {
                continue;
            };
            let ended = active.extract_if(.., |(on, fault)| on == machine && action.ends(fault));
            reverted.extend(ended.map(|(_, fault)| fault));
            if action.lasts() {
                active.push((machine.clone(), FaultAction::clone(action)));
            }
        }
        self.events
    }

    pub(crate) fn step(
        &mut self,
        step: usize,
        title: &str,
        times: (f64, f64),
        verdict: Verdict,
        message: &str,
    ) {
        let expects = title.strip_prefix("expect ").map(str::to_owned);
        self.add(
            0.0,
            EventKind::StepPlanned {
                step,
                title: title.to_owned(),
                line: 1,
                expects,
            },
        );
        let message = (verdict != Verdict::Passed).then_some(message);
        let work = work(Phase::Scenario, title, times.0, times.1);
        self.work(&Work {
            step: Some(step),
            verdict,
            message,
            ..work
        });
    }

    /// Adds a three-second cleanup whose first task fails.
    pub(crate) fn failed_cleanup(&mut self, from: f64, message: &str) {
        let revert = work(Phase::CleanUp, "revert active faults", from, from + 1.0);
        self.work(&Work {
            verdict: Verdict::Error,
            message: Some(message),
            ..revert
        });
        self.work(&work(
            Phase::CleanUp,
            "remove the machines",
            from + 1.1,
            from + 3.0,
        ));
    }
}

/// Loads a recording from `recorded/`.
pub(crate) fn recorded(name: &str) -> Vec<Event> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/report/recorded");
    read(&directory.join(format!("{name}.jsonl.gz")))
}

/// Reads a gzipped event log.
pub(crate) fn read(path: &Path) -> Vec<Event> {
    let file = File::open(path).expect("a recorded run");
    log::parse(BufReader::new(GzDecoder::new(file)), path)
        .expect("a recorded run")
        .events
}

/// `kill-master2` on a new cluster, after building Kubernetes.
pub(crate) fn passed() -> Vec<Event> {
    recorded("passed")
}

/// One of three etcd members is stopped, but the scenario expects three healthy ones.
pub(crate) fn failed() -> Vec<Event> {
    recorded("failed")
}

/// All API servers are stopped for longer than an invariant allows.
pub(crate) fn violated() -> Vec<Event> {
    recorded("violated")
}

/// A master is killed externally.
pub(crate) fn run_error() -> Vec<Event> {
    recorded("error")
}

/// The run is interrupted with Ctrl-C while master3 is isolated.
pub(crate) fn interrupted() -> Vec<Event> {
    recorded("interrupted")
}

/// Serializes events in the format of `events.jsonl`.
pub(crate) fn jsonl(events: &[Event]) -> Vec<u8> {
    events
        .iter()
        .flat_map(|event| {
            let mut line = serde_json::to_vec(event).expect("an event");
            line.push(b'\n');
            line
        })
        .collect()
}

/// The passed run, with a regression against a baseline.
pub(crate) fn regressed() -> Vec<Event> {
    let mut events = passed();
    let side = |runs: &[&str]| Side {
        file: None,
        runs: runs.iter().map(|run| (*run).to_owned()).collect(),
    };
    let spread = |count, median: f64| {
        Some(Spread {
            count,
            min: median - 1.0,
            median,
            max: median + 1.0,
        })
    };
    let finding = MetricResult {
        metric: "bring-up".to_owned(),
        unit: Unit::Seconds,
        before: spread(5, 40.0),
        after: spread(3, 60.0),
        change: Some(20.0),
        allowed: 10.0,
        p: Some(0.0179),
        conclusion: Conclusion::Regressed,
    };
    let comparison = Comparison {
        looks_normal: false,
        faults: Vec::new(),
        lost_writes: std::collections::BTreeMap::new(),
        has_different_faults: false,
        first_fix: None,
        unfit: Vec::new(),
        excluded: Vec::new(),
        accepted: std::collections::BTreeMap::new(),
        scenario: "kill-master2".to_owned(),
        before: Side {
            file: Some("baselines/kill-master2.yaml".to_owned()),
            ..side(&["a", "b", "c", "d", "e"])
        },
        after: side(&["20261123-0601-k3x9", "x", "y"]),
        differences: vec![Difference {
            setting: "load-balancer.fall".to_owned(),
            before: Some("3".to_owned()),
            after: Some("10".to_owned()),
        }],
        alpha: 0.02,
        needed: None,
        findings: vec![finding],
    };
    let at = events.last().map_or(0.0, |event| event.at.since_start()) + 300.0;
    events.push(Event {
        at: Moment::from_secs(at),
        wall: wall(at),
        kind: EventKind::Compared { comparison },
    });
    events
}
