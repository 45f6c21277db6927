//! What to fix first. Each weakness has a pattern in the events, and is named only where a run
//! shows that pattern.
//!
//! What each change bought is from `docs/explanation/what-to-set.md` and `findings.md`.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use quorate_model::event::Verdict;
use quorate_model::history::{History, Outage, Request, between};
use quorate_model::text::time;
use quorate_model::{Moment, Role, Service};
use schemars::JsonSchema;
use serde::Serialize;

use crate::report::Summary;
use crate::report::numbers::Name;
use crate::report::requests::Requests;
use crate::report::span::FaultSummary;

/// The most weaknesses on a page.
const MOST: usize = 5;
/// A balancer with a good health check notices a broken master within this many seconds.
const NOTICE: f64 = 15.0;
/// The seconds until another controller manager leads, and starts the grace period again.
const TAKEOVER: f64 = 17.0;
/// The owner of the pods of the cluster's DNS.
const DNS: &str = "deployment/kube-system/coredns";

/// The weaknesses that Quorate recognizes. The first two are always the most urgent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// An application has lost acknowledged writes.
    LostWrites,
    /// A run has failed, and no other weakness explains that.
    Failure,
    /// The balancer sends requests to a broken master.
    BlindBalancer,
    /// All pods of the DNS run on one machine.
    DnsOnOneMachine,
    /// All pods of an application run on one machine.
    PodsOnOneMachine,
    /// An application gets errors until Kubernetes notices a dead node.
    SlowToNotice,
    /// The API depends on a single balancer.
    OneBalancer,
}

/// The pattern of a weakness in one run.
#[derive(Debug, Clone)]
pub(super) struct Sign {
    pub(super) kind: Kind,
    evidence: String,
    /// The seconds of service that it has cost.
    cost: f64,
}

/// Something to fix.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Weakness {
    /// Which one it is.
    pub kind: Kind,
    /// What is wrong, in one sentence.
    pub title: &'static str,
    /// What the runs of this series show.
    pub evidence: Vec<Evidence>,
    /// What to change.
    pub change: &'static str,
    /// The option of `quorate run` that tries the change, if there is one for this cluster.
    pub option: Option<&'static str>,
    /// What the change bought when the authors of Quorate measured it.
    pub bought: Option<&'static str>,
}

/// What a run shows.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Evidence {
    /// The id of the run.
    pub run: String,
    /// Its scenario.
    pub scenario: String,
    /// What happened.
    pub text: String,
}

/// The weaknesses that these runs show. Lost data and failed runs come first. The others follow by
/// the number of scenarios that show them, and then by their cost.
pub(super) fn ranked<'a>(runs: impl Iterator<Item = (&'a Summary, &'a [Sign])>) -> Vec<Weakness> {
    let mut by_kind: BTreeMap<Kind, Vec<(&Summary, &Sign)>> = BTreeMap::new();
    for (summary, signs) in runs {
        for sign in signs {
            by_kind.entry(sign.kind).or_default().push((summary, sign));
        }
    }
    let mut all: Vec<_> = by_kind.into_iter().collect();
    for (_, signs) in &mut all {
        signs.sort_by(|one, other| other.1.cost.total_cmp(&one.1.cost));
        let mut scenarios = BTreeMap::new();
        // One run stands for its scenario, with each application that it has seen stop.
        signs.retain(
            |(summary, sign)| match scenarios.entry(&summary.run.scenario) {
                Entry::Vacant(entry) => {
                    entry.insert(&summary.run.id);
                    true
                }
                Entry::Occupied(run) => {
                    sign.kind == Kind::PodsOnOneMachine && *run.get() == &summary.run.id
                }
            },
        );
    }
    all.sort_by_key(|(kind, signs)| {
        let has_failed = signs.iter().any(|it| it.0.verdict == Verdict::Failed);
        let cost: f64 = signs.iter().map(|(_, sign)| sign.cost).sum();
        let weight = (has_failed, signs.len(), cost as u64);
        (*kind.min(&Kind::BlindBalancer), std::cmp::Reverse(weight))
    });
    let weakness = |(kind, signs): (Kind, Vec<(&Summary, &Sign)>)| {
        let evidence = signs.iter().map(|(summary, sign)| Evidence {
            run: summary.run.id.clone(),
            scenario: summary.run.scenario.clone(),
            text: sign.evidence.clone(),
        });
        Weakness {
            evidence: evidence.collect(),
            ..advice(kind, signs[0].0)
        }
    };
    all.into_iter().take(MOST).map(weakness).collect()
}

/// What to do about a weakness of the cluster of this run.
fn advice(kind: Kind, run: &Summary) -> Weakness {
    let setting = |name: &str| run.settings.get(name).map(String::as_str);
    let is_built = run.run.cluster.is_none();
    let weakness = |title, change| Weakness {
        kind,
        title,
        evidence: Vec::new(),
        change,
        option: None,
        bought: None,
    };
    const BLIND: &str = "When a master breaks, the load balancer keeps sending requests to it";
    match kind {
        Kind::LostWrites => Weakness {
            bought: Some(
                "With synchronous replication, CloudNativePG lost none of its commits instead of 851, and Patroni none instead of 25. \
                 The price: nobody can write while no replica is reachable.",
            ),
            ..weakness(
                "An application loses data that it had confirmed as saved",
                "Let it confirm a write only when a second copy has it: synchronous replication.",
            )
        },
        Kind::Failure => weakness(
            "The cluster did not keep what a scenario demands",
            "Open the report of the run: it has the evidence, and says which logs to read.",
        ),
        Kind::BlindBalancer if setting("load-balancer.check").is_some_and(|it| it.starts_with('/')) => weakness(
            BLIND,
            "The health check of the balancer does not notice this in time. Let it ask for /readyz every two seconds, and give up on a master after three errors.",
        ),
        Kind::BlindBalancer => Weakness {
            option: (setting("load-balancer.check").is_some()
                && setting("load-balancer.files").is_none())
            .then_some("--set load-balancer.check=readyz"),
            bought: Some("A master without etcd caused errors for 10 s, instead of until it was repaired."),
            ..weakness(
                BLIND,
                "Let the balancer ask each master whether it works: an HTTPS check of /readyz. The usual TCP check only sees that the port is open.",
            )
        },
        Kind::DnsOnOneMachine => Weakness {
            bought: Some("Names resolved again after 49 s instead of 6 minutes."),
            ..weakness(
                "If one machine dies, applications cannot find each other: it runs all of the cluster's DNS",
                "Spread the DNS over two machines: kubectl --namespace kube-system rollout restart deployment coredns",
            )
        },
        Kind::PodsOnOneMachine => weakness(
            "If one machine dies, an application stops: all of its pods run there",
            "Run two or more pods, and keep them on different machines with topologySpreadConstraints.",
        ),
        Kind::SlowToNotice => Weakness {
            option: is_built.then_some(
                "--set kubernetes.kubeadm.controllerManager.extraArgs.node-monitor-grace-period=20s",
            ),
            bought: Some("With 20s instead of 50s, Kubernetes noticed a dead machine after 15 s instead of 50 s. The price: it also gives up on a machine that is only silent for that long."),
            ..weakness(
                "When a machine dies, users of an application get errors until Kubernetes notices",
                "Let Kubernetes give up on a silent machine sooner: lower node-monitor-grace-period of the controller manager.",
            )
        },
        Kind::OneBalancer => Weakness {
            bought: Some("With two balancers, the API was back after 3 to 4 s, without a repair."),
            ..weakness(
                "If the load balancer dies, nobody can manage the cluster: there is only one",
                "Add a second balancer, and let keepalived move the address of the API between them. The scenario two-balancers tests that.",
            )
        },
    }
}

/// The patterns in a run. One that did not get a verdict proves nothing.
pub(super) fn signs(summary: &Summary, history: &History) -> Vec<Sign> {
    if !matches!(summary.verdict, Verdict::Passed | Verdict::Failed) {
        return Vec::new();
    }
    let mut signs = lost_writes(summary);
    let has_failed = summary.verdict == Verdict::Failed && summary.counts_as() == Verdict::Failed;
    let failure = |evidence| Sign {
        kind: Kind::Failure,
        evidence,
        cost: 0.0,
    };
    // The page must not contradict the report of the run.
    if let Some(findings) = diagnosis(summary).filter(|_| has_failed) {
        signs.push(failure(findings));
        return signs;
    }
    let mut is_explained = !signs.is_empty();
    for incident in Incident::all(summary, history) {
        signs.extend(incident.blind_balancer());
        signs.extend(incident.one_balancer());
        signs.extend(incident.slow_to_notice());
        let stranded = incident.pods_on_one_machine();
        is_explained |=
            incident.has_ended_run() && stranded.iter().any(|it| it.kind == Kind::DnsOnOneMachine);
        signs.extend(stranded);
    }
    if has_failed && !is_explained {
        signs.push(failure(summary.why().to_owned()));
    }
    signs
}

/// The findings of a failed run with their remedies, if it has any.
fn diagnosis(summary: &Summary) -> Option<String> {
    let failure = summary.failure.as_ref().filter(|it| it.has_cause())?;
    let each = failure
        .diagnosis
        .findings
        .iter()
        .map(|it| match &it.change {
            Some(change) => format!("{}. To fix it, {change}", it.because),
            None => it.because.clone(),
        });
    Some(Vec::from_iter(each).join(". "))
}

fn lost_writes(summary: &Summary) -> Vec<Sign> {
    let mut signs = Vec::new();
    for application in &summary.applications {
        if let Some(read) = application.read_back.as_ref().filter(|it| it.lost > 0) {
            signs.push(Sign {
                kind: Kind::LostWrites,
                evidence: format!(
                    "{} lost {} of {} acknowledged writes",
                    application.name, read.lost, read.acknowledged
                ),
                cost: read.lost as f64,
            });
        }
    }
    signs
}

/// A fault while no other one was active, so that it alone explains what clients felt.
struct Incident<'a> {
    summary: &'a Summary,
    history: &'a History,
    fault: &'a FaultSummary,
    /// When its repair began, or the steps ended.
    until: Moment,
}

impl<'a> Incident<'a> {
    fn all(summary: &'a Summary, history: &'a History) -> Vec<Self> {
        let (_, end) = summary.measured_time();
        let injected = || summary.faults.iter().filter(|fault| !fault.reverts);
        let mut all = Vec::new();
        for fault in injected() {
            let mut later = summary.faults.iter().filter(|it| it.begun > fault.begun);
            let next = later.find(|it| it.machine == fault.machine);
            let until = next.map_or(end, |it| it.begun.min(end));
            let until = until.min(fault.over.unwrap_or(until));
            let overlaps = |it: &&FaultSummary| {
                it.begun < until && it.over.is_none_or(|over| over > fault.begun)
            };
            if injected().filter(overlaps).count() == 1 {
                all.push(Self {
                    summary,
                    history,
                    fault,
                    until,
                });
            }
        }
        all
    }

    fn seconds(&self) -> f64 {
        self.until - self.fault.begun
    }

    /// Whether the run has failed while the fault was active.
    fn has_ended_run(&self) -> bool {
        let mut failure = self.summary.failure.iter();
        failure.any(|it| (self.fault.begun..=self.until).contains(&it.at))
    }

    /// The machines with a role, by the settings of the run.
    fn machines(&self, role: Role) -> Vec<&str> {
        let settings = self.summary.settings.iter();
        let of_role = settings.filter(|(_, value)| value.split(',').next() == Some(role.as_str()));
        of_role
            .filter_map(|(name, _)| name.strip_prefix("machines."))
            .collect()
    }

    fn sign(&self, kind: Kind, text: &str, cost: f64) -> Sign {
        Sign {
            kind,
            evidence: format!("after \"{}\", {text}", self.fault.title),
            cost,
        }
    }

    /// How the requests of a client failed, with the figures that the report of the run has.
    fn failures(&self, requests: &Requests, to: &str) -> String {
        match requests.worst_spell_between(self.fault.begun, self.until) {
            Some((share, time)) => format!("{share} of the requests to {to} failed for {time}"),
            None => format!("requests to {to} failed"),
        }
    }

    /// A part of the requests kept failing, long after a good check would have noticed, and not at
    /// other masters.
    fn blind_balancer(&self) -> Option<Sign> {
        let master = self.fault.machine.as_str();
        let requests = &self.history.requests;
        let noticed = self.fault.begun + NOTICE;
        let share = failed_share(requests, noticed, self.until)?;
        let failed = || between(requests, noticed, self.until).filter(|it| !it.ok);
        let elsewhere = failed().filter(|it| it.server.as_ref().is_some_and(|it| it != master));
        let has_lasted = failed().any(|it| it.done >= self.until - 5.0);
        // With `api: masters`, or balancers on the workers, Quorate itself chooses a master.
        // Without a proxy, there is no health check to improve.
        let mut settings = [
            "api",
            "load-balancer.on",
            "load-balancer.kube-vip",
            "load-balancer.keepalived.alone",
        ]
        .into_iter();
        let has_balancer = !settings.any(|it| self.summary.settings.contains_key(it));
        let is_shown = has_balancer
            && self.machines(Role::Master).contains(&master)
            && (0.1..0.7).contains(&share)
            && 4 * elsewhere.count() < failed().count()
            && has_lasted;
        let felt = self.failures(self.summary.api.as_ref()?, "the API");
        let text = format!("{felt}. That went on until the master was repaired");
        is_shown.then(|| self.sign(Kind::BlindBalancer, &text, share * self.seconds()))
    }

    /// The API was down for as long as the only balancer was.
    fn one_balancer(&self) -> Option<Sign> {
        let outages = Outage::among(&self.history.requests, self.fault.begun, self.until);
        let down: f64 = outages.iter().map(Outage::seconds).sum();
        let is_shown = self.machines(Role::Balancer) == [self.fault.machine.as_str()]
            && down >= 5.0
            && down >= 0.6 * self.seconds();
        let text = format!(
            "the API was down until the balancer was repaired, {} later",
            time(self.seconds())
        );
        is_shown.then(|| self.sign(Kind::OneBalancer, &text, down))
    }

    /// Requests to an application failed until the node was NotReady, and then stopped failing.
    fn slow_to_notice(&self) -> Option<Sign> {
        let begun = self.fault.begun;
        let number = self.summary.numbers.iter().find(|it| {
            it.name == Name::FaultToNotReady
                && it.step == self.fault.step
                && it.machine.as_ref() == Some(&self.fault.machine)
        })?;
        let noticed = begun + number.seconds;
        let controllers = Service::KubeControllerManager.as_str();
        let takeover = if self.fault.led.iter().any(|it| it == controllers) {
            TAKEOVER
        } else {
            0.0
        };
        if number.seconds - takeover < 35.0 {
            return None;
        }
        self.summary.apps.iter().find_map(|app| {
            let requests = self.history.apps.get(&app.name)?;
            let share = failed_share(requests, begun, noticed)?;
            let before = failed_share(requests, noticed - 15.0, noticed)?;
            let after = failed_share(requests, noticed + 5.0, self.until)?;
            let felt = self.failures(&app.requests, &app.name);
            let text = format!("{felt}. Kubernetes noticed after {}", time(number.seconds));
            let cost = share * number.seconds;
            (before >= 0.1 && after < 0.05).then(|| self.sign(Kind::SlowToNotice, &text, cost))
        })
    }

    fn pods_on_one_machine(&self) -> Vec<Sign> {
        let stops = self.summary.stops.iter();
        let stranded = stops.filter(|it| it.start == self.fault.begun && it.machine.is_some());
        let each = stranded.map(|stop| {
            let kind = match stop.name.as_str() {
                DNS => Kind::DnsOnOneMachine,
                _ => Kind::PodsOnOneMachine,
            };
            self.sign(kind, &stop.to_string(), stop.seconds)
        });
        each.collect()
    }
}

/// The share of requests that failed in this time, if there were enough to tell.
fn failed_share(requests: &[Request], from: Moment, to: Moment) -> Option<f64> {
    let sent = between(requests, from, to);
    let all = sent.clone().count();
    (all >= 20).then(|| sent.filter(|it| !it.ok).count() as f64 / all as f64)
}
