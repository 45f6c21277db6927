//! Reconstructs the values of a check over time, and derives which results are valid for `expect`,
//! `hold` and `always`.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};

use crate::faults::{Fault, Faults};
use crate::language::{CHECKS, text};
use crate::log::{Client, Log, Request, at, float};
use crate::time::Period;
use crate::{Clock, MAX_SILENCE};

/// The value of a check at one point in time.
#[derive(Debug, Clone, Copy)]
struct Sample {
    at: f64,
    /// `None` if the reference allows either value.
    value: Option<bool>,
    /// Whether the engine must use this sample. It may ignore a status that could be stale.
    is_binding: bool,
}

/// The samples of one check during a step or the measurement window.
pub(crate) struct Samples {
    all: Vec<Sample>,
    /// Whether the log records every sample, rather than only changes.
    is_complete: bool,
    time: Period,
    clock: Clock,
}

impl Samples {
    /// Returns the earliest time at which the engine must have observed `value`.
    pub(crate) fn first_certain(&self, value: bool) -> Option<f64> {
        let slack = self.clock.slack();
        let mut binding = self.all.iter().filter(|sample| {
            sample.is_binding
                && sample.value == Some(value)
                && sample.at > self.time.start
                && sample.at < self.time.end - slack
        });
        let undisputed = binding.find(|sample| {
            let mut close = self
                .all
                .iter()
                .filter(|other| (other.at - sample.at).abs() <= slack);
            close.all(|other| other.value == Some(value))
        });
        undisputed.map(|sample| sample.at)
    }

    /// Returns the earliest time at which the engine may have observed `value`.
    pub(crate) fn first_possible(&self, value: bool) -> Option<f64> {
        self.all
            .iter()
            .find(|sample| sample.value != Some(!value))
            .map(|sample| sample.at.max(self.time.start))
    }

    pub(crate) fn skip_start_up(&mut self) {
        self.time.start = self.first_certain(true).unwrap_or(self.time.end);
    }

    /// Whether the check may have been true throughout, including at least once after `end`.
    pub(crate) fn may_have_held(&self, end: f64) -> bool {
        let is_seen_again = self.all.iter().any(|sample| {
            sample.value != Some(false)
                && (!self.is_complete || sample.at >= end - self.clock.slack())
        });
        // On a slow host, the engine may tolerate longer gaps between observations.
        let has_gap = self.is_complete
            && self.clock == Clock::Simulated
            && self.longest_gap(false) > MAX_SILENCE + 1.0;
        is_seen_again && !has_gap && self.first_certain(false).is_none()
    }

    pub(crate) fn may_lack_evidence(&self) -> bool {
        let last = self.all.iter().rfind(|sample| sample.is_binding);
        !self.is_complete
            || self.longest_gap(true) > MAX_SILENCE - 5.0
            || last.is_none_or(|sample| sample.at < self.time.end - 2.0)
    }

    fn longest_gap(&self, only_binding: bool) -> f64 {
        let samples = self
            .all
            .iter()
            .filter(|sample| sample.at > self.time.start && (sample.is_binding || !only_binding));
        let times: Vec<_> = [self.time.start]
            .into_iter()
            .chain(samples.map(|sample| sample.at))
            .chain([self.time.end])
            .collect();
        times
            .array_windows()
            .map(|[earlier, later]| later - earlier)
            .fold(0.0, f64::max)
    }
}

/// The context for sampling a check: the log, its faults and the period of interest.
pub(crate) struct Query<'a> {
    pub(crate) log: &'a Log,
    pub(crate) faults: &'a Faults<'a>,
    pub(crate) time: Period,
}

impl Query<'_> {
    /// Returns the samples of a check, or `None` if they cannot be derived from the events.
    pub(crate) fn samples(&self, check: &Json) -> Option<Samples> {
        let &(key, _) = CHECKS.iter().find(|entry| !check[entry.0].is_null())?;
        let check = match key {
            "api" | "writes" | "http" | "tcp" | "lookup" | "journey" => {
                &client_keys(key, &check[key])
            }
            _ => check,
        };
        let keyword = text(&check["is"]);
        let (mut all, is_complete) = match (key, keyword) {
            ("not", _) => {
                let mut samples = self.samples(&check[key])?;
                samples
                    .all
                    .iter_mut()
                    .for_each(|sample| sample.value = sample.value.map(|value| !value));
                return Some(samples);
            }
            ("api", "balanced") | ("writes", "present") => return None,
            ("cluster", _) => {
                // The recorded test covers only part of this check, so it can only prove `false`.
                let mut trials =
                    self.tests(key, |test| (test["result"] == "false").then_some(false))?;
                trials.iter_mut().for_each(|trial| trial.is_binding = false);
                (trials, false)
            }
            ("object", _) => (
                self.tests(key, |test| self.objects_have(check, test))?,
                true,
            ),
            ("api", _) if !check["on"].is_null() => (self.states(key, check)?, false),
            ("api" | "writes" | "http" | "tcp" | "lookup" | "sites" | "journey", _) => {
                (self.requests(key, check)?, true)
            }
            // Whether an outage can end by itself is a matter of diagnosis, which the judge lacks.
            ("outages", _) => return None,
            ("dns" | "pods", _) => (
                self.tests(key, |test| self.pod_requests_succeeded(test))?,
                true,
            ),
            ("certificates" | "controllers" | "command", _) => (
                self.tests(key, |test| Some(test["result"] == "true"))?,
                true,
            ),
            _ => (self.states(key, check)?, false),
        };
        all.retain(|sample| sample.at <= self.time.end);
        let earlier = all
            .iter()
            .rposition(|sample| sample.at < self.time.start - self.log.clock.slack());
        all.drain(..earlier.unwrap_or(0));
        Some(Samples {
            all,
            is_complete,
            time: self.time,
            clock: self.log.clock,
        })
    }

    /// Evaluates an `object` check from the objects recorded in a test event.
    fn objects_have(&self, check: &Json, test: &Json) -> Option<bool> {
        let Some(objects) = test["found"]["objects"].as_array() else {
            return Some(test["result"] == "true");
        };
        let earlier = self
            .faults
            .all
            .iter()
            .filter(|fault| fault.time.start <= at(test));
        let requires_running_pod =
            ["condition=Ready", "jsonpath={.status.phase}=Running"].contains(&text(&check["has"]));
        let each = Vec::from_iter(objects.iter().map(|object| {
            let mut faults = earlier
                .clone()
                .filter(|fault| object["machine"] == fault.machine);
            match (faults.next_back(), text(&object["has"]["result"])) {
                (Some(last), _) => (requires_running_pod
                    && last.verb == "kill"
                    && last.time.widened(-5.0).contains(at(test)))
                .then_some(false),
                (None, "unknown") => None,
                (None, result) => Some(result == "true"),
            }
        }));
        if each.is_empty() {
            Some(check["has"] == "delete")
        } else if each.contains(&Some(false)) {
            Some(false)
        } else {
            (!each.contains(&None)).then_some(true)
        }
    }

    /// Evaluates a test that sends requests from pods. A failure is inconclusive if a machine or
    /// pod was being stopped at the time.
    fn pod_requests_succeeded(&self, test: &Json) -> Option<bool> {
        let stopping = self.faults.all.iter().filter(|fault| fault.is_stopping());
        let is_disturbed = stopping
            .map(Fault::injection)
            .any(|injection| injection.start <= at(test) && float(&test["began"]) <= injection.end);
        let has_passed = test["result"] == "true";
        (has_passed || !is_disturbed).then_some(has_passed)
    }

    /// Returns one sample per test event of the check `key`. Returns `None` unless exactly one such
    /// check ran during the period.
    fn tests(&self, key: &str, value: impl Fn(&Json) -> Option<bool>) -> Option<Vec<Sample>> {
        let all = self.log.all("test").iter();
        let current = all
            .clone()
            .filter(|test| float(&test["began"]) >= self.time.start && at(test) <= self.time.end);
        let mut ids = current
            .map(|test| text(&test["id"]))
            .filter(|id| id.split(' ').next() == Some(key));
        let id = ids.next()?;
        if ids.any(|other| other != id) {
            return None;
        }
        let tests = Vec::from_iter(all.filter(|test| test["id"] == id));
        let stalls = self.log.stalls().widened(self.log.clock.slack());
        let samples = tests
            .iter()
            .filter(|test| test["result"] != "unknown")
            .map(|test| {
                let time = Period::new(float(&test["began"]), at(test));
                Sample {
                    at: time.end,
                    value: value(test),
                    is_binding: time.start >= self.time.start && !stalls.touch(time),
                }
            });
        Some(samples.collect())
    }

    /// Returns one sample per request completed by any of the check's clients.
    fn requests(&self, key: &str, check: &Json) -> Option<Vec<Sample>> {
        let clients = self.log.clients(key, check)?;
        let requests = clients
            .iter()
            .flat_map(|client| self.log.requests(&client.name));
        let mut times: Vec<_> = requests
            .map(|request| request.time.end)
            .filter(|end| self.time.widened(5.0).contains(*end))
            .collect();
        times.sort_by(f64::total_cmp);
        times.dedup();
        let samples = times.into_iter().map(|at| {
            let running = clients
                .iter()
                .filter(|client| !self.faults.off(client).contain(at));
            let each: Vec<_> = running
                .map(|client| self.client_result(client, text(&check["is"]), at))
                .collect();
            let value = if each.contains(&Some(false)) {
                Some(false)
            } else {
                (!each.is_empty() && !each.contains(&None)).then_some(true)
            };
            Sample {
                at,
                value,
                is_binding: value.is_some(),
            }
        });
        Some(samples.collect())
    }

    fn client_result(&self, client: &Client, keyword: &str, now: f64) -> Option<bool> {
        let requests = self.log.requests(&client.name);
        let ended = &requests[..requests.partition_point(|request| request.time.end <= now)];
        let latest = ended
            .last()
            .filter(|request| request.time.end > now - 2.0)?;
        let recent = &ended[ended.len().saturating_sub(8)..];
        let blind = self.log.stalls().union(&self.faults.off(client));
        if blind
            .widened(self.log.clock.slack())
            .touch(Period::new(recent[0].time.start, now))
        {
            return None;
        }
        let mut fresh = ended.iter().filter(|request| self.is_fresh(request));
        match keyword {
            "stopped" if latest.ok => self.is_fresh(latest).then_some(false),
            // Requests overlap, and `stopped` lags behind the last acknowledgment.
            "stopped"
                if ended
                    .iter()
                    .any(|request| request.ok && request.time.end > self.time.start) =>
            {
                None
            }
            "stopped" => (now - fresh.next()?.time.end > 2.5
                && recent.iter().all(|request| !request.ok))
            .then_some(true),
            "unreachable" if latest.ok => self.is_fresh(latest).then_some(false),
            "unreachable" => recent
                .iter()
                .all(|request| !request.ok && self.is_fresh(request))
                .then_some(true),
            // The last request to complete is not necessarily the last one sent.
            _ if recent.iter().any(|request| {
                request.ok != latest.ok
                    && (request.time.start > latest.time.start || request.time.end == now)
            }) =>
            {
                None
            }
            _ => self.is_fresh(latest).then_some(latest.ok),
        }
    }

    fn is_fresh(&self, request: &Request) -> bool {
        request.time.start > self.time.start + self.log.clock.slack()
    }

    /// Returns one sample per status change of the relevant nodes, API servers or etcd members.
    fn states(&self, key: &str, check: &Json) -> Option<Vec<Sample>> {
        let (kind, name, machines) = match key {
            "nodes" => ("node", "node", self.log.group("nodes")),
            "node" => ("node", "node", self.log.machines(&check[key])?),
            "api" => ("readyz", "machine", self.log.machines(&check["on"])?),
            "etcd" if check["members"].is_null() => ("etcd", "machine", self.log.group("etcd")),
            _ => return None,
        };
        let mut reports = BTreeMap::new();
        let mut samples = Vec::new();
        for event in self
            .log
            .all(kind)
            .iter()
            .filter(|event| machines.contains(&text(&event[name])))
        {
            reports.insert(text(&event[name]), event);
            let mut all = reports.values();
            let keyword = text(check.get("is").unwrap_or(&check[key]));
            let value = match keyword {
                _ if reports.len() < machines.len() => None,
                "ready" => Some(all.all(|report| report["ready"] == "True")),
                "not-ready" => Some(all.all(|report| report["ready"] != "True")),
                "reachable" => Some(all.all(|report| report["ready"] == true)),
                "unreachable" => Some(all.all(|report| report["ready"] == false)),
                "healthy" => all
                    .any(|report| report["healthy"] == false)
                    .then_some(false),
                "leaderless" => all.all(|report| report["healthy"] == true).then_some(false),
                _ => Some(all.any(|report| !report["alarms"][0].is_null())),
            };
            // A machine's reported status may be stale after a fault on that machine.
            let is_untouched = !self.faults.all.iter().any(|fault| {
                machines.contains(&fault.machine) && fault.time.start <= self.time.end
            });
            let is_binding =
                is_untouched && event["ready"] == "Unknown" && self.log.clock == Clock::Simulated;
            samples.push(Sample {
                at: at(event),
                value: value.filter(|is_true| {
                    is_untouched || !is_true && !matches!(keyword, "unreachable" | "leaderless")
                }),
                is_binding,
            });
        }
        (!samples.is_empty()).then_some(samples)
    }
}

/// Expands the short form of a client check, such as `api: reachable`, to a mapping.
fn client_keys(subject: &str, value: &Json) -> Json {
    let mut keys = match subject {
        _ if value.is_object() => value.clone(),
        "api" | "writes" | "sites" => json!({ "is": value }),
        "lookup" | "journey" => json!({ "name": value }),
        _ => json!({ "address": value }),
    };
    if keys["is"].is_null() {
        keys["is"] = json!("reachable");
    }
    keys
}
