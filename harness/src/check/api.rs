//! Whether the API answers, through the balancer and directly, and its outages, error share and latency.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Check, Definition, Facts, IN_A_STEP, Judgement, Key, Share, Violation, key, targeted, unless};
use crate::history::{History, Outage, Request, between, percentile};
use crate::model::{Role, Service, Target, Topology};
use crate::syntax::duration::format_duration;
use crate::syntax::table::{Field, Words};
use crate::syntax::target::{self, Scope};

/// The API counts as unreachable after this many failed requests in a row, all sent since the step began. That takes two seconds.
const UNREACHABLE: usize = 8;
/// After this many answers per server, a server without any answer counts as left out, because balancers take turns.
const TURNS: usize = 4;

/// For this many seconds after a fault, the last answer of an API server may be out of date. For 3 s, it can repeat that it is ready: it
/// asks etcd once per second and waits 2 s for the answer. Quorate asks it every half second, and also waits for 2 s.
const REPEATED: f64 = 5.5;

const NO_REQUEST: &str = "no request to the API has finished since the step began";

/// The states, given the masters to ask.
pub(super) static STATES: Words<fn(Option<Target>, &Scope) -> ApiIs> = Words {
    what: "an API state",
    words: &[
        ("reachable", |on, _| on.map_or(ApiIs::Reachable, |on| ApiIs::Ready { on, ready: true })),
        ("unreachable", |on, _| on.map_or(ApiIs::Unreachable, |on| ApiIs::Ready { on, ready: false })),
        ("balanced", |on, scope| ApiIs::Balanced {
            on: on.unwrap_or_else(|| Target::Machines(scope.of(&[Role::Master]))),
        }),
    ],
};

pub(super) static KEY: Key = Key {
    fields: &[
        Field::required(
            "api: reachable",
            "`reachable`: the API answers through the balancer. `unreachable`: eight requests in a row have failed. \
             `balanced`: every master has answered a request through the balancer since the step began",
            || STATES.schema(),
        ),
        Field::optional(
            "on: master2",
            "Masters whose API servers are asked directly, at `/readyz`. With `balanced`: the masters that must \
             have answered. Default with `balanced`: all masters",
            target::schema,
        ),
    ],
    decode: |given, problems| {
        let state = given.word("api", &STATES, problems);
        let on = given.machines("on", key::MASTERS, problems);
        Some(Check::Api(state?(on, given.scope)))
    },
};

/// The state of the API.
#[derive(Debug, Clone, PartialEq)]
pub enum ApiIs {
    /// It answers through the balancer.
    Reachable,
    /// It does not answer through the balancer.
    Unreachable,
    /// Each of these masters has answered a request through the balancer.
    Balanced { on: Target },
    /// The API servers of these masters are ready or not, when queried directly.
    Ready {
        on: Target,
        /// Whether they are ready.
        ready: bool,
    },
}

impl Definition for ApiIs {
    fn facts(&self) -> Facts<'_> {
        const REACHABLE: &str = "the API reachable through the balancer";
        let direct = |on, words: String| {
            let needs = Some(Service::KubeApiserver);
            Facts { on: Some(on), roles: key::MASTERS, needs, ..Facts::new(words) }
        };
        match self {
            Self::Reachable => Facts { needs: Some(Service::Haproxy), ..Facts::new(REACHABLE) },
            Self::Unreachable => {
                Facts { negated: Some(REACHABLE), ..Facts::new("the API unreachable through the balancer") }
            }
            Self::Balanced { on } => {
                Facts { instead_of_always: Some(IN_A_STEP), ..direct(on, format!("the API balanced over {on}")) }
            }
            Self::Ready { on, ready: true } => direct(on, format!("the API server on {on} ready")),
            Self::Ready { on, ready: false } => {
                Facts { needs: None, ..direct(on, format!("the API server on {on} not ready")) }
            }
        }
    }

    fn judge(&self, topology: &Topology, history: &History, since: f64) -> Judgement {
        match self {
            Self::Reachable => reachable(history, since),
            Self::Unreachable => unreachable(history, since),
            Self::Balanced { on } => balanced(&targeted(Some(on), topology, history), history, since),
            Self::Ready { on, ready } => server(&targeted(Some(on), topology, history), *ready, history, since),
        }
    }

    fn particulars(&self, _: &Topology, history: &History, since: f64) -> Option<String> {
        matches!(self, Self::Reachable | Self::Unreachable).then(|| requests(history, since)).flatten()
    }
}

/// Whether the API answers.
fn reachable(history: &History, since: f64) -> Judgement {
    match sent_since(history, since).next_back() {
        Some(request) if request.ok => Judgement::Holds,
        Some(request) => Judgement::NotYet(format!("the API does not answer through the balancer: {}", why(request))),
        None => Judgement::Unknown(NO_REQUEST.into()),
    }
}

/// Whether the API does not answer.
fn unreachable(history: &History, since: f64) -> Judgement {
    let latest: Vec<_> = sent_since(history, since).rev().take(UNREACHABLE).collect();
    let failed = latest.iter().take_while(|request| !request.ok).count();
    let too_few =
        format!("only the last {failed} requests to the API failed; unreachable means {UNREACHABLE} in a row");
    match failed {
        UNREACHABLE => Judgement::Holds,
        0 if latest.is_empty() => Judgement::Unknown(NO_REQUEST.into()),
        0 => Judgement::NotYet("the API answers through the balancer: the last request succeeded".into()),
        _ if failed == latest.len() => Judgement::Unknown(too_few),
        _ => Judgement::NotYet(too_few),
    }
}

/// Summarizes the requests since `since`: how many failed, at which servers, and which servers answered the others.
fn requests(history: &History, since: f64) -> Option<String> {
    let all = sent_since(history, since).count();
    if all == 0 {
        return None;
    }
    let failed = sent_since(history, since).filter(|request| !request.ok).count();
    let failing = by_server(history, since, false).into_keys().flatten();
    let unready: String = failing.filter_map(|name| unready(name, history)).map(|it| format!("; {it}")).collect();
    let answered: Vec<_> = by_server(history, since, true).into_keys().flatten().collect();
    let by = if answered.is_empty() { String::new() } else { format!("; {} answered the others", answered.join(", ")) };
    let at = failures(history, since).map_or(String::new(), |at| format!(" ({at})"));
    Some(format!("{failed} of {all} requests since {since:.1} s failed{at}{by}{unready}"))
}

/// The number of failed requests by server, for example `2 at master3, 1 reached no server`.
fn failures(history: &History, since: f64) -> Option<String> {
    let said = by_server(history, since, false).into_iter().map(|(server, count)| match server {
        Some(server) => format!("{count} at {server}"),
        None => format!("{count} reached no server"),
    });
    let said: Vec<String> = said.collect();
    (!said.is_empty()).then(|| said.join(", "))
}

fn by_server(history: &History, since: f64, ok: bool) -> BTreeMap<Option<&str>, usize> {
    let mut by = BTreeMap::new();
    for request in sent_since(history, since).filter(|request| request.ok == ok) {
        *by.entry(request.server.as_deref()).or_default() += 1;
    }
    by
}

/// Whether every one of these masters has answered a request through the balancer.
fn balanced(names: &[&str], history: &History, since: f64) -> Judgement {
    let answers = by_server(history, since, true);
    if answers.keys().all(Option::is_none) {
        return Judgement::Unknown("it is unknown which API server answered since the step began".into());
    }
    let silent = names.iter().filter(|name| !answers.contains_key(&Some(**name)));
    let silent: Vec<_> = silent.map(|name| format!("{name} has answered no request through the balancer")).collect();
    let all: usize = answers.values().sum();
    if !silent.is_empty() && all < TURNS * names.len() {
        return Judgement::Unknown(format!("{} of {all} since the step began", silent.join("; ")));
    }
    unless(&silent)
}

/// An outage of the API that is too long, if there is one.
pub(super) fn outage(bound: Duration, history: &History, since: f64) -> Option<Violation> {
    let (outage, error) = long_outage(&history.requests, bound, history, since)?;
    let (seconds, limit) = (outage.seconds(), format_duration(bound));
    let at = failures(history, outage.start).map_or(String::new(), |at| format!("; failed requests: {at}"));
    let message = format!(
        "the API did not answer through the balancer for {seconds:.1} s (limit {limit}); last error: {error}{at}"
    );
    Some(Violation { message, began: Some(outage.start) })
}

/// The first outage among these requests that is too long, and its last error.
pub(super) fn long_outage<'a>(
    requests: &'a [Request],
    bound: Duration,
    history: &History,
    since: f64,
) -> Option<(Outage, &'a str)> {
    let mut outages = Outage::among(requests, since, history.now).into_iter();
    let outage = outages.find(|outage| outage.seconds() >= bound.as_secs_f64())?;
    let is_part = |it: &&Request| !it.ok && it.sent >= outage.start && it.sent <= outage.end;
    Some((outage, requests.iter().rfind(is_part).map_or("no reason given", why)))
}

/// Whether the API servers of these masters report that they are ready, or that they are not.
fn server(names: &[&str], ready: bool, history: &History, since: f64) -> Judgement {
    let seen = |name: &&str| history.servers.get(*name).filter(|server| server.at >= since);
    if let Some(name) = names.iter().find(|name| seen(name).is_none()) {
        return Judgement::Unknown(format!("the API server on {name} has not been checked since the step began"));
    }
    let mut are_ready = names.iter().filter(|name| seen(name).is_some_and(|server| server.ready));
    if !ready {
        return unless(&are_ready.map(|name| format!("the API server on {name} is ready")).collect::<Vec<_>>());
    }
    // Answers are recorded only when they change, so their own time does not matter.
    let too_early = history.faults.last().is_some_and(|fault| history.now < fault.confirmed + REPEATED);
    if too_early && let Some(name) = are_ready.next() {
        return Judgement::Unknown(format!("the API server on {name} may repeat what it knew before the last fault"));
    }
    unless(&names.iter().filter_map(|name| unready(name, history)).collect::<Vec<_>>())
}

/// Since when and why the API server of a master has not been ready, if it is not.
fn unready(name: &str, history: &History) -> Option<String> {
    let server = history.servers.get(name).filter(|server| !server.ready)?;
    let error = server.error.as_deref().unwrap_or("no reason given");
    Some(format!("the API server on {name} has not been ready since {:.1} s: {error}", server.at))
}

/// Describes the share of failed requests if it is too large.
pub(super) fn error_share(bound: Share, history: &History, since: f64) -> Option<Violation> {
    let mut violation = too_many_failures("the requests to the API", sent_since(history, since), bound)?;
    let at = failures(history, since).map_or(String::new(), |at| format!(": {at}"));
    violation.message += &format!(" since {since:.1} s{at}");
    Some(violation)
}

/// Describes the share of failed requests if it is too large.
pub(super) fn too_many_failures<'a>(
    what: &str,
    requests: impl Iterator<Item = &'a Request> + Clone,
    bound: Share,
) -> Option<Violation> {
    let failed: Vec<f64> = requests.clone().filter(|request| !request.ok).map(|request| request.sent).collect();
    let began = failed.iter().copied().reduce(f64::min);
    let failed = failed.len();
    let all = requests.count();
    let share = 100.0 * failed as f64 / all.max(1) as f64;
    let message = format!("{share:.2} % of {what} failed (limit {bound}): {failed} of {all}");
    (share >= bound.0).then_some(Violation { message, began })
}

/// Describes the p99 latency of the requests that succeeded since then, if it is too high.
pub(super) fn too_slow<'a>(
    what: &str,
    requests: impl Iterator<Item = &'a Request> + Clone,
    bound: Duration,
    since: f64,
) -> Option<Violation> {
    let limit = bound.as_secs_f64() * 1e3;
    let good = requests.filter(|request| request.ok);
    let latencies = good.clone().map(|request| request.latency_ms).collect();
    let p99 = percentile(latencies, 0.99).filter(|p99| *p99 >= limit)?;
    let bound = format_duration(bound);
    Some(Violation {
        message: format!("the p99 latency of {what} was {p99:.0} ms since {since:.1} s (limit {bound})"),
        began: good.filter(|request| request.latency_ms >= limit).map(|request| request.sent).reduce(f64::min),
    })
}

/// The requests that were sent since then.
fn sent_since(history: &History, since: f64) -> impl DoubleEndedIterator<Item = &Request> + Clone {
    between(&history.requests, since, f64::INFINITY)
}

fn why(request: &Request) -> &str {
    request.error.as_deref().unwrap_or("no reason given")
}
