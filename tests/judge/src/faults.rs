//! Reconstructs when each fault was active, and from that the periods that `except` excludes.
//!
//! Faults are identified by name. The `mode` and `effects` fields of their events are deliberately
//! ignored, so that an incorrect declaration in the product shows up as a disagreement.

use serde_json::Value as Json;

use crate::language::{list, number, text};
use crate::log::{Client, Log, at, position, wall_time};
use crate::time::{FOREVER, Period, Periods};

const REVERTS: [&str; 2] = ["start", "restore"];
/// The faults that end by themselves.
pub const WITHOUT_REVERT: &[&str] = &[
    "reboot",
    "crash",
    "kill-service",
    "restart-service",
    "kill-process",
    "kill-pod",
    "delete-pod",
];
/// The faults that power a machine off, at least for a moment.
pub const POWER_CUTS: &[&str] = &["kill", "stop", "reboot", "crash"];

pub(crate) struct Fault<'a> {
    pub(crate) verb: &'a str,
    pub(crate) machine: &'a str,
    pub(crate) time: Period,
    /// When the revert began.
    pub(crate) reverted: f64,
    /// The positions in the log between which the fault was in place.
    pub(crate) positions: Period,
    event: &'a Json,
}

impl Fault<'_> {
    /// Whether the fault powers off or pauses a machine, or pauses pods.
    pub(crate) fn is_stopping(&self) -> bool {
        self.verb == "pause" || POWER_CUTS.contains(&self.verb)
    }

    pub(crate) fn step(&self) -> &Json {
        &self.event["step"]
    }

    /// Whether the fault frees the pods of a lost machine, as a runbook does.
    pub(crate) fn is_runbook(&self) -> bool {
        self.verb == "out-of-service"
            || self.verb == "delete-pod" && self.event["parameters"]["force"] == true
    }

    fn is_in_pods(&self) -> bool {
        !self.event["pods"].is_null()
    }

    /// The period from one second before the injection began until it was verified.
    pub(crate) fn injection(&self) -> Period {
        Period::new(self.time.start - 1.0, at(self.event))
    }

    fn separates(&self, a: &str, b: &str) -> bool {
        let other = match (self.machine == a, self.machine == b) {
            _ if self.is_in_pods() => return false,
            (true, false) => b,
            (false, true) => a,
            _ => return false,
        };
        match self.verb {
            "partition" => list(&self.event["from"]).iter().any(|peer| peer == other),
            verb => verb == "isolate",
        }
    }
}

pub(crate) struct Faults<'a> {
    log: &'a Log,
    pub(crate) all: Vec<Fault<'a>>,
}

impl<'a> Faults<'a> {
    pub(crate) fn of(log: &'a Log) -> Self {
        let events = log.all("fault");
        let mut all = Vec::new();
        for (index, event) in events.iter().enumerate() {
            let verb = text(&event["verb"]);
            if REVERTS.contains(&verb) {
                continue;
            }
            let last = if WITHOUT_REVERT.contains(&verb) {
                Some(event)
            } else {
                let mut later = events[index + 1..].iter();
                later.find(|later| reverts(later, event))
            };
            let end = last.map_or(FOREVER, at);
            let time = Period::new(wall_time(event, "begun").unwrap_or(at(event)), end);
            all.push(Fault {
                verb,
                machine: text(&event["machine"]),
                time,
                reverted: last.and_then(|it| wall_time(it, "begun")).unwrap_or(end),
                positions: Period::new(position(event), last.map_or(FOREVER, position)),
                event,
            });
        }
        Self { log, all }
    }

    pub(crate) fn times(&self, matches: impl Fn(&Fault<'_>) -> bool) -> Periods {
        self.all
            .iter()
            .filter(|fault| matches(fault))
            .map(|fault| fault.time)
            .collect()
    }

    pub(crate) fn off(&self, client: &Client) -> Periods {
        self.times(|fault| {
            Some(fault.machine) == client.machine.as_deref()
                && fault.is_stopping()
                && !fault.is_in_pods()
        })
    }

    /// Returns the periods in which `machine` is cut off from at least half of the etcd members. If
    /// `only` is given, faults with other names are ignored.
    fn separated(&self, machine: &str, only: Option<&str>) -> Periods {
        let members = self.log.group("etcd");
        let apart: Vec<_> = members
            .iter()
            .map(|member| {
                self.times(|fault| {
                    only.is_none_or(|verb| fault.verb == verb) && fault.separates(machine, member)
                })
            })
            .collect();
        let mut edges: Vec<_> = self
            .all
            .iter()
            .flat_map(|fault| [fault.time.start, fault.time.end])
            .collect();
        edges.sort_by(f64::total_cmp);
        let periods = edges
            .array_windows()
            .map(|&[from, to]| Period::new(from, to));
        periods
            // Consecutive faults may overlap by a rounding error.
            .filter(|period| period.seconds() > 1e-6)
            .filter(|period| {
                let middle = period.start.midpoint(period.end);
                2 * apart
                    .iter()
                    .filter(|periods| periods.contain(middle))
                    .count()
                    >= members.len()
            })
            .collect()
    }

    /// Returns the periods that `except` excludes for a client (or for a container of that name),
    /// or `None` if the exclusion is not supported.
    pub(crate) fn excepted(&self, except: &Json, client: &Client) -> Option<Periods> {
        let machine = client.machine.as_deref().unwrap_or_default();
        let mut all = Vec::new();
        for item in list(except) {
            let on = self.log.machines(&item["on"])?;
            let containers = list(&item["containers"]);
            if !on.is_empty() && !on.contains(&machine)
                || !containers.is_empty() && !containers.contains(&client.name)
            {
                continue;
            }
            let periods = match text(&item["during"]) {
                "" => Periods::default().gaps(),
                "any-fault" => self.times(|_| true),
                "cut-off" | "local-fault" if client.machine.is_none() => continue,
                "cut-off" => self.off(client).union(&self.separated(machine, None)),
                "local-fault" => self
                    .times(|fault| {
                        fault.machine == machine && fault.verb != "partition" && !fault.is_in_pods()
                    })
                    .union(&self.separated(machine, Some("partition"))),
                "start-up" => {
                    let success = self
                        .log
                        .requests(&client.name)
                        .iter()
                        .find(|request| request.ok);
                    Periods(vec![Period::new(
                        -FOREVER,
                        success.map_or(FOREVER, |request| request.time.end),
                    )])
                }
                _ => return None,
            };
            let plus = number(&item["plus"]).unwrap_or_default();
            all.extend(
                periods
                    .0
                    .iter()
                    .map(|period| Period::new(period.start, period.end + plus)),
            );
        }
        Some(all.into_iter().collect())
    }
}

fn reverts(event: &Json, fault: &Json) -> bool {
    let keys = ["verb", "subject", "pods", "injected-by"];
    event["machine"] == fault["machine"]
        && list(&event["reverted"])
            .iter()
            .any(|reverted| keys.iter().all(|key| reverted[key] == fault[key]))
}
