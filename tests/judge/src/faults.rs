//! When machines were off, cut off or faulty, and so which time `except` leaves out.
//!
//! This judge knows faults by their names. It ignores the `mode` and `effects` of their events, so
//! that it does not inherit a wrong declaration.

use serde_json::Value as Json;

use crate::language::{list, number, text};
use crate::log::{Client, Log, at, wall_time};
use crate::time::{FOREVER, Period, Periods};

const REVERTS: [&str; 2] = ["start", "restore"];
const WITHOUT_REVERT: [&str; 7] = [
    "reboot",
    "crash",
    "kill-service",
    "restart-service",
    "kill-process",
    "kill-pod",
    "delete-pod",
];
pub(crate) const POWER_CUTS: [&str; 4] = ["kill", "stop", "reboot", "crash"];

pub(crate) struct Fault<'a> {
    pub(crate) verb: &'a str,
    pub(crate) machine: &'a str,
    pub(crate) time: Period,
    event: &'a Json,
}

impl Fault<'_> {
    /// Whether it switches off or pauses a machine, or pauses pods.
    pub(crate) fn is_stopping(&self) -> bool {
        self.verb == "pause" || POWER_CUTS.contains(&self.verb)
    }

    fn is_in_pods(&self) -> bool {
        !self.event["pods"].is_null()
    }

    /// The time until it was verified, and the moment before it began.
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
            "partition" => list(&self.event["from"]).iter().any(|it| it == other),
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
            let end = if WITHOUT_REVERT.contains(&verb) {
                at(event)
            } else {
                events[index + 1..]
                    .iter()
                    .find(|it| reverts(it, event))
                    .map_or(FOREVER, at)
            };
            let time = Period::new(wall_time(event, "begun").unwrap_or(at(event)), end);
            all.push(Fault {
                verb,
                machine: text(&event["machine"]),
                time,
                event,
            });
        }
        Self { log, all }
    }

    pub(crate) fn times(&self, is_meant: impl Fn(&Fault<'_>) -> bool) -> Periods {
        self.all
            .iter()
            .filter(|it| is_meant(it))
            .map(|it| it.time)
            .collect()
    }

    pub(crate) fn off(&self, client: &Client) -> Periods {
        self.times(|it| {
            Some(it.machine) == client.machine.as_deref() && it.is_stopping() && !it.is_in_pods()
        })
    }

    /// The time in which a machine is separated from at least half of the etcd members, by any fault or
    /// `only` by those of one kind.
    fn separated(&self, machine: &str, only: Option<&str>) -> Periods {
        let members = self.log.group("etcd");
        let apart: Vec<_> = members
            .iter()
            .map(|member| {
                self.times(|it| {
                    only.is_none_or(|verb| it.verb == verb) && it.separates(machine, member)
                })
            })
            .collect();
        let mut edges: Vec<_> = self
            .all
            .iter()
            .flat_map(|it| [it.time.start, it.time.end])
            .collect();
        edges.sort_by(f64::total_cmp);
        let periods = edges.windows(2).map(|it| Period::new(it[0], it[1]));
        periods
            // Faults that follow each other may overlap by a rounding error.
            .filter(|period| period.seconds() > 1e-6)
            .filter(|period| {
                let middle = period.start.midpoint(period.end);
                2 * apart.iter().filter(|it| it.contain(middle)).count() >= members.len()
            })
            .collect()
    }

    /// The time that `except` leaves out for a client, or for a container with its name. None if
    /// this judge does not understand it.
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
                "cut-off" => self.off(client).and(&self.separated(machine, None)),
                "local-fault" => self
                    .times(|it| it.machine == machine && it.verb != "partition" && !it.is_in_pods())
                    .and(&self.separated(machine, Some("partition"))),
                "start-up" => {
                    let success = self.log.requests(&client.name).iter().find(|it| it.ok);
                    Periods(vec![Period::new(
                        -FOREVER,
                        success.map_or(FOREVER, |it| it.time.end),
                    )])
                }
                _ => return None,
            };
            let plus = number(&item["plus"]).unwrap_or_default();
            all.extend(
                periods
                    .0
                    .iter()
                    .map(|it| Period::new(it.start, it.end + plus)),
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
            .any(|it| keys.iter().all(|key| it[key] == fault[key]))
}
