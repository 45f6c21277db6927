//! Synthetic event logs for testing the HTML report.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use quorate_model::event::{
    Etcd, Event, EventKind, FORMAT, FileRole, Phase, Ready, SpanId, Verdict,
};
use quorate_model::{FaultAction, Moment, State};
use quorate_steps::fault::testing::action;

/// Builds the event log of a run. Events can be added in any order.
#[derive(Debug)]
pub struct FakeRun {
    events: Vec<Event>,
    spans: u32,
}

/// Returns the wall-clock time `at` seconds after the start of the run.
pub fn wall(at: f64) -> Timestamp {
    let start: Timestamp = "2026-11-23T06:00:00Z".parse().unwrap();
    start + SignedDuration::from_micros((at * 1e6).round() as i64)
}

impl FakeRun {
    /// Starts a run of a scenario.
    pub fn of(scenario: &str, text: &str) -> Self {
        let mut log = Self {
            events: Vec::new(),
            spans: 0,
        };
        let scenario = scenario.to_owned();
        let path = "scenarios/example.yaml".to_owned();
        let text = text.to_owned();
        let run = "20261123-060000-0000".to_owned();
        let version = "0.1.0".to_owned();
        log.add(
            0.0,
            EventKind::RunStarted {
                description: None,
                test: None,
                directory: None,
                format: FORMAT,
                run,
                version,
                scenario,
                path,
                text,
                seed: 1,
                cluster: None,
                options: Vec::new(),
            },
        );
        log
    }

    /// Adds an event.
    pub fn add(&mut self, at: f64, what: EventKind) {
        self.events.push(Event {
            at: Moment::from_secs(at),
            wall: wall(at),
            kind: what,
        });
    }

    /// Adds a step. `times` are its start and end, and `line` is its line in the scenario.
    pub fn step(&mut self, line: u32, title: &str, times: (f64, f64), verdict: Verdict) {
        let step = self.spans as usize;
        let title = title.to_owned();
        self.spans += 1;
        let span = SpanId(self.spans);
        let phase = Phase::Scenario;
        let expects = title.strip_prefix("expect ").map(str::to_owned);
        self.add(
            0.0,
            EventKind::StepPlanned {
                step,
                title: title.clone(),
                line,
                expects,
            },
        );
        let step = Some(step);
        self.add(
            times.0,
            EventKind::SpanStarted {
                span,
                phase,
                title,
                machine: None,
                step,
                stage: None,
            },
        );
        let message = (verdict != Verdict::Passed).then(|| "master2 is still Ready".to_owned());
        self.add(
            times.1,
            EventKind::SpanEnded {
                span,
                verdict,
                took: Duration::from_secs_f64(times.1 - times.0),
                message,
            },
        );
    }

    /// Adds a fault that started half a second before `at`.
    pub fn fault(&mut self, at: f64, action: FaultAction, machine: &str, reverted: &[FaultAction]) {
        let machine = machine.into();
        let proof = "seen".to_owned();
        let reverted = reverted.to_vec();
        self.add(
            at,
            EventKind::Fault {
                step: None,
                action: Box::new(action),
                machine,
                reverted,
                begun: wall(at - 0.5),
                proof,
            },
        );
    }

    /// Adds a machine state change.
    pub fn machine(&mut self, at: f64, machine: &str, state: State) {
        let machine = machine.into();
        self.add(
            at,
            EventKind::Machine {
                machine,
                state,
                proof: "seen".to_owned(),
                since: None,
            },
        );
    }

    /// Adds a node readiness change.
    pub fn node(&mut self, at: f64, node: &str, ready: bool) {
        let (ready, reason) = if ready {
            (Ready::True, "KubeletReady")
        } else {
            (Ready::Unknown, "NodeStatusUnknown")
        };
        let node = node.into();
        let reason = reason.to_owned();
        self.add(
            at,
            EventKind::Node {
                node,
                ready,
                reason,
                roles: Vec::new(),
            },
        );
    }

    /// Adds a request to the API.
    pub fn request(&mut self, at: f64, ok: bool, latency_ms: f64) {
        let error = (!ok).then(|| "connection refused".to_owned());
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

    /// Adds a log file.
    pub fn log(&mut self, at: f64, path: &str, role: FileRole, machine: &str) {
        let path = path.to_owned();
        let machine = Some(machine.into());
        self.add(
            at,
            EventKind::File {
                path,
                role,
                machine,
                text: None,
            },
        );
    }

    /// Ends the run.
    pub fn end(&mut self, at: f64, verdict: Verdict, reason: &str) {
        self.add(
            at,
            EventKind::RunEnded {
                verdict,
                reason: reason.to_owned(),
                symptom: None,
                error: None,
            },
        );
    }

    /// Returns the events, ordered by time.
    pub fn events(mut self) -> Vec<Event> {
        self.events
            .sort_by(|one, other| one.at.total_cmp(&other.at));
        self.events
    }
}

/// Serializes events in the format of `events.jsonl`.
pub fn jsonl(events: &[Event]) -> Vec<u8> {
    let lines = events
        .iter()
        .map(|event| serde_json::to_string(event).unwrap() + "\n");
    lines.collect::<String>().into_bytes()
}

/// Builds a 100 s run in which master2 is killed at 20 s and restarted at 60 s. The API is down
/// from 21 s to 24 s.
pub fn short(verdict: Verdict) -> FakeRun {
    let text = "name: example\ntopology: stacked-3\nsteps:\n  - kill: master2\n  - expect: { node: master2, is: not-ready, within: 30s }\n";
    let mut run = FakeRun::of("example", text);
    for machine in ["balancer", "master1", "master2", "master3"] {
        run.machine(5.0, machine, State::Running);
    }
    for node in ["master1", "master2", "master3"] {
        run.node(10.0, node, true);
    }
    run.step(4, "kill master2", (19.0, 20.0), Verdict::Passed);
    run.fault(20.0, action("kill"), "master2", &[]);
    run.machine(20.0, "master2", State::Stopped);
    run.step(
        5,
        "expect master2 NotReady within 30s",
        (20.0, 50.0),
        verdict,
    );
    run.node(55.0, "master2", false);
    run.machine(60.0, "master2", State::Running);
    run.fault(60.0, action("start"), "master2", &[action("kill")]);
    run.node(70.0, "master2", true);
    for quarter in 48..400_u32 {
        let at = f64::from(quarter) / 4.0;
        run.request(
            at,
            !(21.0..24.0).contains(&at),
            if at < 30.0 { 8.0 } else { 20.0 },
        );
    }
    run.log(
        98.0,
        "machines/master2/journal.txt",
        FileRole::Journal,
        "master2",
    );
    let reason = if verdict == Verdict::Passed {
        "everything held"
    } else {
        "step 2 (line 5): master2 is still Ready"
    };
    run.end(100.0, verdict, reason);
    run
}

/// Builds a one-hour run with 100,000 events and frequent state changes.
pub fn hour() -> Vec<Event> {
    let mut run = short(Verdict::Failed);
    run.events.retain(|event| {
        !matches!(
            event.kind,
            EventKind::RunEnded { .. } | EventKind::ApiSample { .. }
        )
    });
    for n in 0..50_000_u32 {
        let at = 12.0 + f64::from(n) * 0.0714;
        let spread = f64::from(n * 7919 % 97);
        run.request(
            at,
            n % 400 > 3,
            if n % 1000 == 7 { 2500.0 } else { 3.0 + spread },
        );
    }
    for n in 0..10_000_u32 {
        let at = 12.0 + f64::from(n) * 0.357;
        let node = format!("master{}", n % 3 + 1).into();
        run.add(
            at,
            EventKind::NodeLease {
                node,
                renewed: wall(at),
            },
        );
    }
    for n in 0..6_000_u32 {
        let at = 13.0 + f64::from(n) * 0.59;
        let machine = format!("master{}", n % 3 + 1);
        run.node(at, &machine, n / 3 % 2 == 0);
        let member = Some(machine.clone());
        let leader = Some(format!("master{}", n / 50 % 3 + 1));
        let healthy = n % 7 != 0;
        let members = Some(3);
        let term = Some(2);
        let revision = Some(u64::from(n));
        run.add(
            at,
            EventKind::Etcd(Etcd {
                machine: machine.into(),
                healthy,
                member,
                leader,
                members,
                term,
                revision,
                ..Etcd::default()
            }),
        );
    }
    for n in 0..100_u32 {
        let at = 100.0 + f64::from(n) * 34.0;
        let machine = format!("master{}", n % 3 + 1);
        run.fault(at, action("kill"), &machine, &[]);
        run.machine(at, &machine, State::Stopped);
        run.fault(at + 20.0, action("start"), &machine, &[action("kill")]);
        run.machine(at + 20.0, &machine, State::Running);
    }
    let missing = 100_000 - 1 - u32::try_from(run.events.len()).unwrap();
    for n in 0..missing {
        let span = SpanId(2);
        let message = format!("master2 is still Ready, {n}");
        let at = 20.0 + f64::from(n) * 0.0001;
        run.add(
            at,
            EventKind::Progress {
                span,
                message,
                done: None,
                total: None,
                unit: None,
            },
        );
    }
    run.end(
        3600.0,
        Verdict::Failed,
        "step 2 (line 5): master2 is still Ready",
    );
    run.events()
}
