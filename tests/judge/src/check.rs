//! The answers that a check got, and what they allow `expect`, `hold` and `always` to conclude.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};

use crate::faults::{Fault, Faults};
use crate::language::{CHECKS, text};
use crate::log::{Client, Log, Request, at, float};
use crate::time::Period;
use crate::{Clock, MAX_SILENCE};

#[derive(Debug, Clone, Copy)]
struct Answer {
    at: f64,
    /// None if the reference allows both.
    value: Option<bool>,
    /// Whether the engine must count it. It may ignore a status that could be out of date.
    is_binding: bool,
}

pub(crate) struct Answers {
    all: Vec<Answer>,
    /// Whether the log has an event for each answer, and not only for changes.
    is_complete: bool,
    time: Period,
    clock: Clock,
}

impl Answers {
    /// When the check was certainly seen with this value for the first time.
    pub(crate) fn first_certain(&self, value: bool) -> Option<f64> {
        let slack = self.clock.slack();
        let mut binding = self.all.iter().filter(|it| {
            it.is_binding
                && it.value == Some(value)
                && it.at > self.time.start
                && it.at < self.time.end - slack
        });
        let undisputed = binding.find(|answer| {
            let mut close = self
                .all
                .iter()
                .filter(|it| (it.at - answer.at).abs() <= slack);
            close.all(|it| it.value == Some(value))
        });
        undisputed.map(|it| it.at)
    }

    /// When the engine may have seen this value for the first time.
    pub(crate) fn first_possible(&self, value: bool) -> Option<f64> {
        self.all
            .iter()
            .find(|it| it.value != Some(!value))
            .map(|it| it.at.max(self.time.start))
    }

    pub(crate) fn skip_start_up(&mut self) {
        self.time.start = self.first_certain(true).unwrap_or(self.time.end);
    }

    /// Whether the check may have been true all the time, and was seen to be true after `end`.
    pub(crate) fn may_have_held(&self, end: f64) -> bool {
        let is_seen_again = self.all.iter().any(|it| {
            it.value != Some(false) && (!self.is_complete || it.at >= end - self.clock.slack())
        });
        // On a slow host, the engine may tolerate more time without evidence.
        let has_gap = self.is_complete
            && self.clock == Clock::Simulated
            && self.longest_gap(false) > MAX_SILENCE + 1.0;
        is_seen_again && !has_gap && self.first_certain(false).is_none()
    }

    pub(crate) fn may_lack_evidence(&self) -> bool {
        let last = self.all.iter().rfind(|it| it.is_binding);
        !self.is_complete
            || self.longest_gap(true) > MAX_SILENCE - 5.0
            || last.is_none_or(|it| it.at < self.time.end - 2.0)
    }

    fn longest_gap(&self, only_binding: bool) -> f64 {
        let answers = self
            .all
            .iter()
            .filter(|it| it.at > self.time.start && (it.is_binding || !only_binding));
        let times: Vec<_> = [self.time.start]
            .into_iter()
            .chain(answers.map(|it| it.at))
            .chain([self.time.end])
            .collect();
        times.windows(2).map(|it| it[1] - it[0]).fold(0.0, f64::max)
    }
}

/// Where and when a check is asked.
pub(crate) struct Question<'a> {
    pub(crate) log: &'a Log,
    pub(crate) faults: &'a Faults<'a>,
    pub(crate) time: Period,
}

impl Question<'_> {
    /// None if this judge cannot tell the answers from the events.
    pub(crate) fn answers(&self, check: &Json) -> Option<Answers> {
        let (key, _) = CHECKS.into_iter().find(|it| !check[it.0].is_null())?;
        let check = match key {
            "api" | "writes" | "http" | "tcp" | "lookup" => &client_keys(key, &check[key]),
            _ => check,
        };
        let word = text(&check["is"]);
        let (mut all, is_complete) = match (key, word) {
            ("not", _) => {
                let mut answers = self.answers(&check[key])?;
                answers
                    .all
                    .iter_mut()
                    .for_each(|it| it.value = it.value.map(|value| !value));
                return Some(answers);
            }
            ("api", "balanced") | ("writes", "present") => return None,
            ("cluster", _) => {
                // The trial is only one of its parts.
                let mut trials =
                    self.tests(key, |test| (test["result"] == "false").then_some(false))?;
                trials.iter_mut().for_each(|it| it.is_binding = false);
                (trials, false)
            }
            ("object", _) => (
                self.tests(key, |test| self.objects_have(check, test))?,
                true,
            ),
            ("api", _) if !check["on"].is_null() => (self.states(key, check)?, false),
            ("api" | "writes" | "http" | "tcp" | "lookup", _) => (self.requests(key, check)?, true),
            ("dns" | "pods", _) => (self.tests(key, |test| self.pods_get_answers(test))?, true),
            ("certificates" | "controllers" | "command", _) => (
                self.tests(key, |test| Some(test["result"] == "true"))?,
                true,
            ),
            _ => (self.states(key, check)?, false),
        };
        all.retain(|it| it.at <= self.time.end);
        let earlier = all
            .iter()
            .rposition(|it| it.at < self.time.start - self.log.clock.slack());
        all.drain(..earlier.unwrap_or(0));
        Some(Answers {
            all,
            is_complete,
            time: self.time,
            clock: self.log.clock,
        })
    }

    /// The answer of `object`, from the objects that a test has read.
    fn objects_have(&self, check: &Json, test: &Json) -> Option<bool> {
        let Some(objects) = test["found"]["objects"].as_array() else {
            return Some(test["result"] == "true");
        };
        let earlier = self
            .faults
            .all
            .iter()
            .filter(|it| it.time.start <= at(test));
        let needs_life =
            ["condition=Ready", "jsonpath={.status.phase}=Running"].contains(&text(&check["has"]));
        let each = Vec::from_iter(objects.iter().map(|object| {
            let mut faults = earlier.clone().filter(|it| object["machine"] == it.machine);
            match (faults.next_back(), text(&object["has"]["result"])) {
                (Some(last), _) => (needs_life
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

    /// The answer of a test with requests from pods. One that was being stopped has not failed.
    fn pods_get_answers(&self, test: &Json) -> Option<bool> {
        let stopping = self.faults.all.iter().filter(|it| it.is_stopping());
        let is_disturbed = stopping
            .map(Fault::injection)
            .any(|it| it.start <= at(test) && float(&test["began"]) <= it.end);
        let has_passed = test["result"] == "true";
        (has_passed || !is_disturbed).then_some(has_passed)
    }

    /// The results of the tests of the check with this key, unless two such checks ran at this time.
    fn tests(&self, key: &str, value: impl Fn(&Json) -> Option<bool>) -> Option<Vec<Answer>> {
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
        let answers = tests
            .iter()
            .filter(|it| it["result"] != "unknown")
            .map(|test| {
                let time = Period::new(float(&test["began"]), at(test));
                Answer {
                    at: time.end,
                    value: value(test),
                    is_binding: time.start >= self.time.start && !stalls.touch(time),
                }
            });
        Some(answers.collect())
    }

    /// An answer for each time that a request of one of the check's clients ended.
    fn requests(&self, key: &str, check: &Json) -> Option<Vec<Answer>> {
        let clients = self.log.clients(key, check)?;
        let requests = clients.iter().flat_map(|it| self.log.requests(&it.name));
        let mut times: Vec<_> = requests
            .map(|it| it.time.end)
            .filter(|it| self.time.widened(5.0).contains(*it))
            .collect();
        times.sort_by(f64::total_cmp);
        times.dedup();
        let answers = times.into_iter().map(|at| {
            let running = clients.iter().filter(|it| !self.faults.off(it).contain(at));
            let each: Vec<_> = running
                .map(|it| self.answer_of(it, text(&check["is"]), at))
                .collect();
            let value = if each.contains(&Some(false)) {
                Some(false)
            } else {
                (!each.is_empty() && !each.contains(&None)).then_some(true)
            };
            Answer {
                at,
                value,
                is_binding: value.is_some(),
            }
        });
        Some(answers.collect())
    }

    fn answer_of(&self, client: &Client, word: &str, now: f64) -> Option<bool> {
        let requests = self.log.requests(&client.name);
        let ended = &requests[..requests.partition_point(|it| it.time.end <= now)];
        let latest = ended.last().filter(|it| it.time.end > now - 2.0)?;
        let recent = &ended[ended.len().saturating_sub(8)..];
        let blind = self.log.stalls().and(&self.faults.off(client));
        if blind
            .widened(self.log.clock.slack())
            .touch(Period::new(recent[0].time.start, now))
        {
            return None;
        }
        let mut fresh = ended.iter().filter(|it| self.is_fresh(it));
        match word {
            "stopped" if latest.ok => self.is_fresh(latest).then_some(false),
            // It takes a while after the last acknowledgement, and requests overlap.
            "stopped"
                if ended
                    .iter()
                    .any(|it| it.ok && it.time.end > self.time.start) =>
            {
                None
            }
            "stopped" => (now - fresh.next()?.time.end > 2.5 && recent.iter().all(|it| !it.ok))
                .then_some(true),
            "unreachable" if latest.ok => self.is_fresh(latest).then_some(false),
            "unreachable" => recent
                .iter()
                .all(|it| !it.ok && self.is_fresh(it))
                .then_some(true),
            // The request that ended last may not be the one that was sent last.
            _ if recent.iter().any(|it| {
                it.ok != latest.ok && (it.time.start > latest.time.start || it.time.end == now)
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

    /// An answer for each change of what the cluster reports.
    fn states(&self, key: &str, check: &Json) -> Option<Vec<Answer>> {
        let (kind, name, machines) = match key {
            "nodes" => ("node", "node", self.log.group("nodes")),
            "node" => ("node", "node", self.log.machines(&check[key])?),
            "api" => ("readyz", "machine", self.log.machines(&check["on"])?),
            "etcd" if check["members"].is_null() => ("etcd", "machine", self.log.group("etcd")),
            _ => return None,
        };
        let mut reports = BTreeMap::new();
        let mut answers = Vec::new();
        for event in self
            .log
            .all(kind)
            .iter()
            .filter(|it| machines.contains(&text(&it[name])))
        {
            reports.insert(text(&event[name]), event);
            let mut all = reports.values();
            let word = text(check.get("is").unwrap_or(&check[key]));
            let value = match word {
                _ if reports.len() < machines.len() => None,
                "ready" => Some(all.all(|it| it["ready"] == "True")),
                "not-ready" => Some(all.all(|it| it["ready"] != "True")),
                "reachable" => Some(all.all(|it| it["ready"] == true)),
                "unreachable" => Some(all.all(|it| it["ready"] == false)),
                "healthy" => all.any(|it| it["healthy"] == false).then_some(false),
                "leaderless" => all.all(|it| it["healthy"] == true).then_some(false),
                _ => Some(all.any(|it| !it["alarms"][0].is_null())),
            };
            // After a step has acted on a machine, its reports may be out of date.
            let is_untouched = !self
                .faults
                .all
                .iter()
                .any(|it| machines.contains(&it.machine) && it.time.start <= self.time.end);
            let is_binding =
                is_untouched && event["ready"] == "Unknown" && self.log.clock == Clock::Simulated;
            answers.push(Answer {
                at: at(event),
                value: value.filter(|it| {
                    is_untouched || !it && !matches!(word, "unreachable" | "leaderless")
                }),
                is_binding,
            });
        }
        (!answers.is_empty()).then_some(answers)
    }
}

/// The mapping of a client's check, without short forms.
fn client_keys(subject: &str, value: &Json) -> Json {
    let mut keys = match subject {
        _ if value.is_object() => value.clone(),
        "api" | "writes" => json!({ "is": value }),
        "lookup" => json!({ "name": value }),
        _ => json!({ "address": value }),
    };
    if keys["is"].is_null() {
        keys["is"] = json!("reachable");
    }
    keys
}
