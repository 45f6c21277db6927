//! Whether the API answers, through the balancer and directly.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::history::{History, Request, between};
use quorate_model::{
    App, Cluster, Destination, Evaluation, Moment, Obstacle, Probe, Role, Subject, SymptomKind,
    Target, Unknown,
};
use quorate_syntax::table::{Field, Keywords};
use quorate_syntax::{Problems, Scope};
use serde_json::json;

use super::definition::{CheckSpec, Definition, IN_A_STEP, Requirement, targeted};
use super::key::{CheckYaml, Key};
use super::statement::Check;
use super::{answers, app, clients, key, observations};
use crate::constructors;

/// After this many answers per master, one without any answer counts as left out. Other clients
/// take turns at the balancer too, but by chance that happens less than once in 10,000 times.
const TURNS: usize = 10;

/// For this long after a fault, the last answer of an API server may be out of date. For 3
/// s, it can repeat that it is ready: it asks etcd once per second and waits 2 s for the answer.
/// Quorate asks it every half second, and also waits for 2 s.
const REPEATED: Duration = Duration::from_millis(5500);

const BALANCER: &str = "the balancer";
const REQUEST: &str = "request to the API";

/// The states, given the masters to ask.
static STATES: Keywords<fn(Option<Target>, &Scope) -> ApiIs> = Keywords {
    what: "an API state",
    keywords: &[
        ("reachable", |on, _| {
            on.map_or(ApiIs::Reachable, |on| ApiIs::Ready { on, ready: true })
        }),
        ("unreachable", |on, _| {
            on.map_or(ApiIs::Unreachable, |on| ApiIs::Ready { on, ready: false })
        }),
        ("balanced", |on, scope| ApiIs::Balanced {
            on: on.unwrap_or_else(|| Target::Machines(scope.of(&[Role::Master]))),
        }),
    ],
};

pub(super) static KEY: Key = Key {
    fields: &[Field::required(
        "api: reachable",
        "The API is `reachable`, `unreachable` or `balanced`",
        || clients::API.schema(),
    )],
    doc: "",
    decode: |given, problems| clients::API.read(given, problems, decode),
};

fn decode(given: &CheckYaml<'_>, problems: &mut Problems) -> Option<Check> {
    let probe = app::decode(&clients::API.check, &given.fields, given.scope, problems)?;
    if probe != Probe::to(Destination::Api) || given.get("from").is_some() {
        if let Some(on) = given.get("on") {
            problems
                .error(
                    &on.place,
                    "`on` asks the API servers directly, so it takes no keys of a client",
                )
                .fix("remove `on`, or remove `from`, `rate` and `connection`");
        }
        return Some(answers::check_of(probe, given, problems));
    }
    let state = given
        .word("is", &STATES, problems)
        .or(STATES.get("reachable"))?;
    let on = given.machines("on", key::MASTERS, problems);
    Some(Check::new(state(on, given.scope)))
}

/// The state of the API.
#[derive(Debug, Clone, PartialEq)]
pub enum ApiIs {
    /// It answers through the balancer.
    Reachable,
    /// It does not answer through the balancer.
    Unreachable,
    /// Each of these masters has answered a request through the balancer.
    Balanced {
        /// The masters that must answer.
        on: Target,
    },
    /// The API servers of these masters are ready or not, when queried directly.
    Ready {
        /// The masters to ask.
        on: Target,
        /// Whether they are ready.
        ready: bool,
    },
}

impl Definition for ApiIs {
    fn spec(&self) -> CheckSpec<'_> {
        const REACHABLE: &str = "the API reachable through the balancer";
        let direct = |on, symptom: SymptomKind, words: String| CheckSpec {
            on: Some(on),
            roles: key::MASTERS,
            ..CheckSpec::new(symptom, words)
        };
        match self {
            Self::Reachable => CheckSpec {
                uses_api: true,
                ..CheckSpec::new(SymptomKind::ApiUnavailable, REACHABLE)
            },
            Self::Unreachable => CheckSpec {
                negated: Some(REACHABLE),
                ..CheckSpec::new(
                    SymptomKind::NotDisrupted,
                    "the API unreachable through the balancer",
                )
            },
            Self::Balanced { on } => CheckSpec {
                instead_of_always: Some(IN_A_STEP),
                requires: Some(Requirement::Balancing),
                ..direct(
                    on,
                    SymptomKind::ApiUnavailable,
                    format!("the API balanced over {on}"),
                )
            },
            Self::Ready { on, ready: true } => direct(
                on,
                SymptomKind::ApiUnavailable,
                format!("the API server on {on} ready"),
            ),
            Self::Ready { on, ready: false } => direct(
                on,
                SymptomKind::NotDisrupted,
                format!("the API server on {on} unreachable or not ready"),
            ),
        }
    }

    fn evaluate(
        &self,
        cluster: &Cluster,
        history: &History,
        since: Moment,
    ) -> Result<Evaluation, Unknown> {
        match self {
            Self::Reachable if cluster.has_local_balancers() => {
                let workers = from_workers(cluster, history, since, reachable);
                Ok(Evaluation::all(workers.chain([reachable(
                    BALANCER,
                    &history.requests,
                    history,
                    since,
                )?])))
            }
            Self::Unreachable if cluster.has_local_balancers() => {
                let workers: Vec<_> = from_workers(cluster, history, since, unreachable).collect();
                if workers.is_empty() {
                    return unreachable(BALANCER, &history.requests, history, since);
                }
                Ok(Evaluation::all(workers))
            }
            Self::Reachable => reachable(BALANCER, &history.requests, history, since),
            Self::Unreachable => unreachable(BALANCER, &history.requests, history, since),
            Self::Balanced { on } => balanced(
                &targeted(Some(on), cluster, history),
                cluster,
                history,
                since,
            ),
            Self::Ready { on, ready } => {
                let each = targeted(Some(on), cluster, history)
                    .into_iter()
                    .map(|name| server(name, *ready, history, since));
                Ok(Evaluation::all(each.map(|evaluated| {
                    evaluated.unwrap_or_else(Evaluation::Unknown)
                })))
            }
        }
    }
}

/// Judges the requests of a client. Its first argument is the balancer that they go through.
type Evaluator = fn(&str, &[Request], &History, Moment) -> Result<Evaluation, Unknown>;

/// Judges the requests through the balancer of each worker that runs.
fn from_workers(
    cluster: &Cluster,
    history: &History,
    since: Moment,
    evaluate: Evaluator,
) -> impl Iterator<Item = Evaluation> {
    let workers = cluster.balancers().map(|worker| &worker.name);
    workers.filter_map(move |name| {
        let client = App::ApiFromWorker(name.clone());
        let since = observations::running_since(&client, history, since)?;
        let evaluated = evaluate(
            &format!("{BALANCER} on {name}"),
            history.app(&client),
            history,
            since,
        );
        Some(evaluated.unwrap_or_else(Evaluation::Unknown))
    })
}

/// Whether the API answers.
fn reachable(
    balancer: &str,
    requests: &[Request],
    history: &History,
    since: Moment,
) -> Result<Evaluation, Unknown> {
    let (last, _) = observations::requests(REQUEST, requests, history, since)?;
    Ok(Evaluation::unless((!last.ok).then(|| {
        format!("the API does not answer through {balancer}: {}", last.why())
    })))
}

/// Whether the API does not answer.
fn unreachable(
    balancer: &str,
    requests: &[Request],
    history: &History,
    since: Moment,
) -> Result<Evaluation, Unknown> {
    let (_, sent) = observations::requests(REQUEST, requests, history, since)?;
    Ok(answers::unreachable(
        "the API",
        &format!(" through {balancer}"),
        sent,
    ))
}

/// The number of failed requests by server, for example `2 at master3, 1 reached no server`.
pub(super) fn failures<'a>(requests: impl Iterator<Item = &'a Request>) -> Option<String> {
    let said = by_server(requests, false)
        .into_iter()
        .map(|(server, count)| match server {
            Some(server) => format!("{count} at {server}"),
            None => format!("{count} reached no server"),
        });
    let said: Vec<String> = said.collect();
    (!said.is_empty()).then(|| said.join(", "))
}

fn by_server<'a>(
    requests: impl Iterator<Item = &'a Request>,
    ok: bool,
) -> BTreeMap<Option<&'a str>, usize> {
    let mut by = BTreeMap::new();
    for request in requests.filter(|request| request.ok == ok) {
        *by.entry(request.server.as_deref()).or_default() += 1;
    }
    by
}

/// Whether every one of these masters has answered a request through the balancer.
fn balanced(
    names: &[&str],
    cluster: &Cluster,
    history: &History,
    since: Moment,
) -> Result<Evaluation, Unknown> {
    let (_, mut sent) = observations::requests(REQUEST, &history.requests, history, since)?;
    let answers = by_server(sent_since(history, since), true);
    let silent = names
        .iter()
        .filter(|name| !answers.contains_key(&Some(**name)));
    let silent: Vec<_> = silent
        .map(|name| format!("{name} has answered no request through the balancer"))
        .collect();
    if silent.is_empty() {
        return Ok(Evaluation::True);
    }
    let silent = silent.join("; ");
    // An answer may have come from a master whose certificate is unknown.
    if answers.contains_key(&None) && !names.iter().all(|name| is_recognizable(name, history)) {
        return Err(Unknown::new(
            Obstacle::Quorate,
            "it is unknown which API server answered since the step began",
        ));
    }
    let all: usize = answers.values().sum();
    if all < TURNS * cluster.masters().count() {
        let obstacle = if sent.all(|request| request.ok) {
            Obstacle::TooEarly
        } else {
            Obstacle::Cluster
        };
        return Err(Unknown::new(
            obstacle,
            format!("{silent} of {all} since the step began"),
        ));
    }
    Ok(Evaluation::fails(silent))
}

/// Whether Quorate has ever seen that a request reached the API server of this master.
fn is_recognizable(name: &str, history: &History) -> bool {
    history
        .requests
        .iter()
        .any(|request| request.server.as_deref() == Some(name))
}

/// Whether the API server of a master reports that it is ready, or that it is not.
fn server(
    name: &str,
    ready: bool,
    history: &History,
    since: Moment,
) -> Result<Evaluation, Unknown> {
    let what = format!("the API server on {name}");
    let server = observations::latest(
        &what,
        history.servers.get(name),
        observations::ANSWER,
        history,
        since,
    )?;
    // Answers are recorded only when they change, and every few seconds, so their own time does not
    // matter.
    let recent = history
        .faults
        .last()
        .filter(|fault| history.now < fault.confirmed + REPEATED);
    if let Some(fault) = recent.filter(|_| server.ready) {
        let reason = format!("{what} may repeat what it knew before the last fault");
        return Err(Unknown::new(Obstacle::TooEarly, reason).since(fault.confirmed));
    }
    Ok(Evaluation::unless(if ready {
        unready(name, history)
    } else {
        server.ready.then(|| format!("{what} is ready"))
    })
    .with(Subject::machine(name)))
}

/// Since when and why the API server of a master has not been ready, if it is not.
pub(super) fn unready(name: &str, history: &History) -> Option<String> {
    let server = history.servers.get(name).filter(|server| !server.ready)?;
    let error = server.error.as_deref().unwrap_or("no reason given");
    Some(format!(
        "the API server on {name} has not been ready since {}: {error}",
        history.clock.show(server.first)
    ))
}

/// The requests that were sent since then.
fn sent_since(
    history: &History,
    since: Moment,
) -> impl DoubleEndedIterator<Item = &Request> + Clone {
    between(&history.requests, since, Moment::NEVER)
}

impl constructors::Check {
    /// The API answers through the balancer.
    ///
    /// YAML: `api: reachable`
    pub fn api_reachable() -> Self {
        Self(json!({ "api": "reachable" }))
    }

    /// The API servers of these masters are ready. Quorate asks them directly, at `/readyz`.
    ///
    /// YAML: `api: { is: reachable, on: master2 }`
    pub fn api_reachable_on(masters: impl Into<constructors::Target>) -> Self {
        Self(json!({ "api": { "is": "reachable", "on": masters.into() } }))
    }

    /// Eight requests in a row through the balancer have failed.
    ///
    /// YAML: `api: unreachable`
    pub fn api_unreachable() -> Self {
        Self(json!({ "api": "unreachable" }))
    }

    /// The API servers of these masters are not ready. Quorate asks them directly, at `/readyz`.
    ///
    /// YAML: `api: { is: unreachable, on: master2 }`
    pub fn api_unreachable_on(masters: impl Into<constructors::Target>) -> Self {
        Self(json!({ "api": { "is": "unreachable", "on": masters.into() } }))
    }

    /// Every master has answered a request through the balancer since the step began. This cannot
    /// be an invariant.
    ///
    /// YAML: `api: balanced`
    pub fn api_balanced() -> Self {
        Self(json!({ "api": "balanced" }))
    }

    /// Like [`api_balanced`](Self::api_balanced), but only these masters must have answered.
    ///
    /// YAML: `api: { is: balanced, on: master2 }`
    pub fn api_balanced_on(masters: impl Into<constructors::Target>) -> Self {
        Self(json!({ "api": { "is": "balanced", "on": masters.into() } }))
    }
}

#[cfg(test)]
mod tests {
    use crate::constructors::Check;
    use crate::constructors::tests::assert_documented;

    #[test]
    fn constructors_equal_their_yaml() {
        let values = [
            Check::api_reachable(),
            Check::api_reachable_on("master2"),
            Check::api_unreachable(),
            Check::api_unreachable_on("master2"),
            Check::api_balanced(),
            Check::api_balanced_on("master2"),
        ];
        assert_documented(include_str!("api.rs"), &values);
    }
}
