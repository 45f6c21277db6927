//! Generates random scenarios and timelines that combine the features of the scenario format.
//! Durations are short, so that each case runs in milliseconds.

use std::fmt;
use std::ops::Range;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::fake_cluster::Anomaly;
use crate::Inspection;

const KNOWN: &str = ", known-failure: 'https://example.com/1'";

/// Threshold templates. `#` is replaced with a number.
pub(super) const THRESHOLDS: [&str; 28] = [
    "api: { outage-below: #s }",
    "api: { outage-below: #s, connection: reused }",
    "api: { outage-below: #s, from: worker1 }",
    "api: { error-rate-below: #% }",
    "api: { latency-p99-below: #00ms }",
    "api: { latency-p99-below: 2s, outage-below: #s, error-rate-below: 30% }",
    "http: { url: 'http://master1:30080/', outage-below: #s }",
    "http: { url: 'http://master1:30080/', from: worker1, error-rate-below: #% }",
    "tcp: { address: 'master1:30080', from: workers, outage-below: #s }",
    "lookup: { name: kubernetes.default.svc, from: nodes, outage-below: #s }",
    "writes: { none-lost: true }",
    "writes: { outage-below: #s }",
    "writes: { latency-p99-below: 2s, outage-below: #s, none-lost: true }",
    "writes: { of: db, outage-below: #s }",
    "writes: { of: db, outage-below: #500ms }",
    "writes: { of: db, outage-below: #s, none-lost: true }",
    "writes: { of: db, outage-below: #s, refused-absent: true, none-lost: true }",
    "writes: { of: db, none-lost: true }",
    "writes: { of: db, refused-absent: true }",
    "writes: { of: db, none-repeated: true }",
    "writes: { of: db, one-primary: true }",
    "writes: { of: db, staleness-below: #s }",
    "watch: { outage-below: #s }",
    "watch: { none-missed: true }",
    "watch: { none-repeated: true }",
    "watch: { outage-below: #s, none-repeated: true, none-missed: true }",
    "containers: { none-crashed: true }",
    "containers: { none-crashed: true }",
];

const TRUE_CHECKS: [&str; 13] = [
    "api: reachable",
    "not: { api: unreachable }",
    "writes: acknowledged",
    "writes: { of: db, is: acknowledged }",
    "writes: { of: db, from: worker1, is: acknowledged }",
    "http: 'http://master1:30080/'",
    "tcp: { address: 'master1:30080', from: worker1 }",
    "dns: resolves",
    "command: test -e /run/ready",
    "object: deployment/web, has: condition=Available",
    "nodes: ready",
    "node: master3, is: ready",
    "etcd: healthy",
];

const FALSE_CHECKS: [&str; 5] = [
    "api: unreachable",
    "api: { is: unreachable, on: master2 }",
    "writes: stopped",
    "writes: { of: db, is: stopped }",
    "not: { controllers: working }",
];

const ANOMALIES: [Anomaly; 26] = [
    Anomaly::ApiDown,
    Anomaly::ApiDown,
    Anomaly::ApiFrozen,
    Anomaly::ConnectionsHang("master2"),
    Anomaly::ApiFlaky,
    Anomaly::ApiSlow,
    Anomaly::ReadOnly,
    Anomaly::AppDown,
    Anomaly::AppDown,
    Anomaly::ClientsStuck,
    Anomaly::WatchStalls,
    Anomaly::WatchErrs,
    Anomaly::WriteLost,
    Anomaly::RefusedPresent,
    Anomaly::WriteRepeated,
    Anomaly::ReplicaStuck,
    Anomaly::TwoPrimaries,
    Anomaly::WritesUnlisted,
    Anomaly::Exits("worker1"),
    Anomaly::Exits("master2"),
    Anomaly::NotReady("master3"),
    Anomaly::TestsFail,
    Anomaly::Unhealthy(Inspection::Workload),
    Anomaly::ScriptsFail,
    Anomaly::Silent,
    Anomaly::Stall,
];

/// The two sides of a partition.
const SIDES: [[&str; 2]; 5] = [
    ["worker1", "[master1, master2, master3, worker2]"],
    ["worker1", "[master1, master2]"],
    ["worker1", "worker2"],
    ["worker2", "master3"],
    ["[master1, worker2]", "[master2, master3, worker1]"],
];

#[derive(Clone)]
pub(super) enum Step {
    Partition([&'static str; 2]),
    Heal([&'static str; 2]),
    Other(String),
}

/// An entry of `always`.
#[derive(Clone)]
pub(super) struct Entry {
    text: String,
    pub(super) limit: u32,
}

#[derive(Clone)]
pub(super) struct Case {
    clients: &'static str,
    /// Further top-level keys of the scenario.
    pub(super) settings: &'static str,
    pub(super) always: Vec<Entry>,
    pub(super) steps: Vec<Step>,
    pub(super) timeline: Vec<(Range<f64>, Anomaly)>,
}

/// Formats the case as a scenario file.
impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut lines = vec!["always:".to_owned()];
        for Entry { text, limit } in &self.always {
            lines.push(format!("- {{ {} }}", text.replace('#', &limit.to_string())));
        }
        lines.push("steps:".to_owned());
        lines.extend(self.steps.iter().map(|step| match step {
            Step::Partition([on, from]) => format!("- partition: {{ on: {on}, from: {from} }}"),
            Step::Heal([on, _]) => format!("- restore: {on}"),
            Step::Other(text) => format!("- {{ {text} }}"),
        }));
        writeln!(
            f,
            "name: generated\ntopology: ./cluster.yaml\n{}",
            self.settings
        )?;
        if lines.iter().any(|line| line.contains("of: db")) {
            let from = self.clients;
            writeln!(
                f,
                "clients: {{ db: {{ redis: 'redis://db.default.svc', from: {from} }} }}"
            )?;
        }
        f.write_str(&lines.join("\n"))
    }
}

pub(super) struct Generator(StdRng);

impl Generator {
    pub(super) fn new(seed: u64) -> Self {
        Self(StdRng::seed_from_u64(seed))
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.0.random_range(0..items.len())]
    }

    fn one_in(&mut self, cases: u32) -> bool {
        self.0.random_ratio(1, cases)
    }

    /// Generates the next case, whose scenario may be invalid.
    pub(super) fn case(&mut self) -> Case {
        let mut case = Case {
            clients: self.pick(&["workers", "workers", "worker1", "[master2, worker1]"]),
            settings: "",
            always: (0..self.pick(&[1, 2, 2, 3, 4]))
                .map(|_| self.entry())
                .collect(),
            steps: (0..self.pick(&[1, 2, 2, 3]))
                .flat_map(|_| self.steps())
                .collect(),
            timeline: (0..self.pick(&[0, 1, 2, 2, 3]))
                .map(|_| self.anomaly())
                .collect(),
        };
        for lasting in [Anomaly::FaultsSlow, Anomaly::ClientsStuck] {
            if self.one_in(6) {
                case.timeline.push((0.0..f64::MAX, lasting));
            }
        }
        case
    }

    fn entry(&mut self) -> Entry {
        let is_check = self.one_in(6);
        let mut text = self
            .pick(if is_check { &TRUE_CHECKS } else { &THRESHOLDS })
            .to_owned();
        if is_check && self.one_in(4) {
            text += ", except: { during: start-up }";
        } else if !is_check && self.one_in(2) {
            let items: Vec<_> = (0..self.pick(&[1, 1, 2]))
                .map(|_| self.exception(&text))
                .collect();
            text += &format!(", except: [{}]", items.join(", "));
        }
        if self.one_in(8) {
            text += KNOWN;
        }
        Entry {
            text,
            limit: self.pick(&[3, 4, 6, 9, 14]),
        }
    }

    fn exception(&mut self, limit: &str) -> String {
        let is_about_containers = limit.starts_with("containers");
        let has_machines = is_about_containers || limit.contains("of:") || limit.contains("from:");
        let during = if has_machines && !self.one_in(4) {
            self.pick(&["cut-off", "local-fault"])
        } else {
            self.pick(&["any-fault", "any-fault", "start-up"])
        };
        let plus = self.pick(&["", "", ", plus: 2s", ", plus: 5s"]);
        match self.0.random_range(0..8) {
            0 if has_machines => "{ on: worker1 }".to_owned(),
            1 if has_machines => format!("{{ on: workers, during: {during}{plus} }}"),
            2 | 3 if is_about_containers => "{ containers: [web] }".to_owned(),
            _ => format!("{{ during: {during}{plus} }}"),
        }
    }

    /// Generates a waiting step nested inside any number of faults, most of which are reverted.
    fn steps(&mut self) -> Vec<Step> {
        if self.one_in(2) {
            return vec![Step::Other(self.waiting_step())];
        }
        let on = self.pick(&[
            "worker1",
            "worker1",
            "worker2",
            "workers",
            "master2",
            "[master1, master2]",
        ]);
        let sides = self.pick(&SIDES);
        let (fault, revert) = match self.pick(&[
            ("kill: @", "start: @"),
            ("pause: @", "restore: @"),
            ("isolate: @", "restore: @"),
            ("partition: { on: @, direction: out }", "restore: @"),
            ("reboot: @", "hold: 1s"),
            ("kill-pod: app=web", "hold: 1s"),
            ("delete-pod: app=web", "hold: 1s"),
        ]) {
            _ if self.one_in(4) => (Step::Partition(sides), Step::Heal(sides)),
            (fault, revert) => (
                Step::Other(fault.replace('@', on)),
                Step::Other(revert.replace('@', on)),
            ),
        };
        let mut steps = vec![fault];
        steps.extend(self.steps());
        if !self.one_in(6) {
            steps.push(revert);
        }
        steps
    }

    fn waiting_step(&mut self) -> String {
        let seconds = if self.one_in(30) {
            40
        } else {
            self.pick(&[1, 2, 5, 7, 11])
        };
        let is_false = self.one_in(8);
        let check = self.pick(if is_false {
            &FALSE_CHECKS
        } else {
            &TRUE_CHECKS
        });
        let known = if self.one_in(12) { KNOWN } else { "" };
        match self.0.random_range(0..24) {
            0..5 => format!("expect: {{ {check}, within: {}s }}{known}", seconds + 2),
            5..11 => format!("hold: {{ {check}, for: {seconds}s }}{known}"),
            11..15 => format!("run: {{ command: sleep {seconds}, within: 1m }}"),
            15 => format!("run: {{ command: 'false', within: 1m }}{known}"),
            _ => format!("hold: {seconds}s"),
        }
    }

    fn anomaly(&mut self) -> (Range<f64>, Anomaly) {
        let anomaly = self.pick(&ANOMALIES);
        let start = f64::from(self.0.random_range(0..24)) / 2.0 + 0.1;
        let seconds = match anomaly {
            Anomaly::WriteLost | Anomaly::RefusedPresent | Anomaly::WriteRepeated => 1000.0,
            _ if self.one_in(80) => 1000.0,
            _ if self.one_in(20) => 36.0,
            _ => self.pick(&[0.25, 1.25, 2.5, 3.75, 5.25, 7.5, 12.0]),
        };
        let is_from_the_start = anomaly == Anomaly::AppDown && self.one_in(8);
        (
            if is_from_the_start { -1.0 } else { start }..start + seconds,
            anomaly,
        )
    }
}
