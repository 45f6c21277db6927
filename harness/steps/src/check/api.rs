//! The `api` check, which tests the Kubernetes API through the load balancer or on individual
//! masters.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::history::{History, Request, between};
use quorate_model::{
    ClientId, Cluster, Destination, Evaluation, MachineName, Moment, Obstacle, Probe, Role,
    StepTarget, Subject, SymptomKind, Unknown,
};
use quorate_syntax::table::{Field, Keywords};
use quorate_syntax::{Problems, Scope};
use serde_json::json;

use super::definition::{CheckSpec, Definition, IN_A_STEP, Requirement, target_machines};
use super::key::{CheckYaml, Key};
use super::statement::Check;
use super::{answers, app, clients, key, observations};
use crate::constructors;

/// The number of responses per master after which `balanced` fails if one master has served none.
/// Other clients share the load balancer's rotation, but the probability of skipping a master by
/// chance is below 1 in 10,000.
const RESPONSES_PER_MASTER: usize = 10;

/// How long after a fault an API server's readiness may be stale. The server can keep reporting
/// ready for 3 s, because it polls etcd every second with a 2 s timeout. Quorate's own polling adds
/// a 0.5 s interval and another 2 s timeout.
const STALE_READINESS: Duration = Duration::from_millis(5500);

const BALANCER: &str = "the load balancer";
const REQUEST: &str = "request to the API";

/// Maps each keyword to a state, given the masters in `on`.
static STATES: Keywords<fn(Option<StepTarget>, &Scope) -> ApiIs> = Keywords {
    display_name: "an API state",
    keywords: &[
        ("reachable", |on, _| {
            on.map_or(ApiIs::Reachable, |on| ApiIs::Ready { on, ready: true })
        }),
        ("unreachable", |on, _| {
            on.map_or(ApiIs::Unreachable, |on| ApiIs::Ready { on, ready: false })
        }),
        ("balanced", |on, scope| ApiIs::Balanced {
            on: on.unwrap_or_else(|| {
                StepTarget::Machines(scope.machines_with_roles(&[Role::Master]))
            }),
        }),
    ],
};

pub(super) static KEY: Key = Key {
    fields: &[Field::required(
        "api: reachable",
        "The API is `reachable`, `unreachable` or `balanced` (every master serves requests)",
        || clients::API.schema(),
    )],
    doc: "",
    decode: |yaml, problems| clients::API.read(yaml, problems, decode),
};

fn decode(yaml: &CheckYaml<'_>, problems: &mut Problems) -> Option<Check> {
    let probe = app::decode(&clients::API.check, &yaml.fields, yaml.scope, problems)?;
    if probe != Probe::to(Destination::Api) || yaml.get("from").is_some() {
        if let Some(on) = yaml.get("on") {
            problems
                .error(
                    &on.place,
                    "`on` queries API servers directly and cannot be combined with client settings",
                )
                .fix("remove `on`, or remove `from`, `rate` and `connection`");
        }
        return Some(answers::check_of(probe, yaml, problems));
    }
    let state = yaml
        .read_keyword("is", &STATES, problems)
        .or(STATES.get("reachable"))?;
    let on = yaml.read_machine_target("on", key::MASTERS, problems);
    Some(Check::new(state(on, yaml.scope)))
}

/// The expected state of the API.
#[derive(Debug, Clone, PartialEq)]
pub enum ApiIs {
    /// The latest request through the load balancer succeeded.
    Reachable,
    /// Requests through the load balancer fail consistently.
    Unreachable,
    /// Each of these masters has served a request through the load balancer.
    Balanced {
        /// The masters that must serve a request.
        on: StepTarget,
    },
    /// The API servers on these masters report the given readiness when queried directly.
    Ready {
        /// The masters to query.
        on: StepTarget,
        /// The expected readiness.
        ready: bool,
    },
}

impl Definition for ApiIs {
    fn spec(&self) -> CheckSpec<'_> {
        const REACHABLE: &str = "the API reachable through the load balancer";
        let direct = |on, symptom: SymptomKind, description: String| CheckSpec {
            on: Some(on),
            roles: key::MASTERS,
            ..CheckSpec::new(symptom, description)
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
                    "the API unreachable through the load balancer",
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
        let from_host =
            |evaluate: Evaluator| evaluate(BALANCER, history.clients.api_reads(), history, since);
        match self {
            Self::Reachable if cluster.has_local_balancers() => {
                let workers = from_workers(cluster, history, since, evaluate_reachable);
                let host = from_host(evaluate_reachable)?;
                Ok(Evaluation::all(workers.chain([host])))
            }
            Self::Unreachable if cluster.has_local_balancers() => {
                let workers: Vec<_> =
                    from_workers(cluster, history, since, evaluate_unreachable).collect();
                if workers.is_empty() {
                    return from_host(evaluate_unreachable);
                }
                Ok(Evaluation::all(workers))
            }
            Self::Reachable => from_host(evaluate_reachable),
            Self::Unreachable => from_host(evaluate_unreachable),
            Self::Balanced { on } => evaluate_balanced(
                &target_machines(Some(on), cluster, history),
                cluster,
                history,
                since,
            ),
            Self::Ready { on, ready } => {
                let each = target_machines(Some(on), cluster, history)
                    .into_iter()
                    .map(|name| evaluate_server(&name, *ready, history, since));
                Ok(Evaluation::all(each.map(|evaluated| {
                    evaluated.unwrap_or_else(Evaluation::Unknown)
                })))
            }
        }
    }
}

/// Evaluates one client's requests. The first argument names the load balancer that they use.
type Evaluator = fn(&str, &[Request], &History, Moment) -> Result<Evaluation, Unknown>;

/// Evaluates the requests through the local load balancer of each running worker.
fn from_workers(
    cluster: &Cluster,
    history: &History,
    since: Moment,
    evaluate: Evaluator,
) -> impl Iterator<Item = Evaluation> {
    let workers = cluster.balancers().map(|worker| &worker.name);
    workers.filter_map(move |name| {
        let client = ClientId::ApiFromWorker(name.clone());
        let since = observations::running_since(&client, history, since)?;
        let evaluated = evaluate(
            &format!("{BALANCER} on {name}"),
            history.clients.requests_of(&client),
            history,
            since,
        );
        Some(evaluated.unwrap_or_else(Evaluation::Unknown))
    })
}

/// True if the latest request succeeded.
fn evaluate_reachable(
    balancer: &str,
    requests: &[Request],
    history: &History,
    since: Moment,
) -> Result<Evaluation, Unknown> {
    let (last, _) = observations::requests(REQUEST, requests, history, since)?;
    Ok(Evaluation::from_problem((!last.ok).then(|| {
        format!(
            "the API is unreachable through {balancer}: {}",
            last.error_message()
        )
    })))
}

/// True if enough consecutive requests have failed.
fn evaluate_unreachable(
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

/// Summarizes failed requests by server, for example `2 at master3, 1 reached no server`.
pub(super) fn failures<'a>(requests: impl Iterator<Item = &'a Request>) -> Option<String> {
    let counts = by_server(requests, false)
        .into_iter()
        .map(|(server, count)| match server {
            Some(server) => format!("{count} at {server}"),
            None => format!("{count} reached no server"),
        });
    let counts: Vec<String> = counts.collect();
    (!counts.is_empty()).then(|| counts.join(", "))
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

/// True if each of these masters has served a request through the load balancer since `since`.
fn evaluate_balanced(
    names: &[MachineName],
    cluster: &Cluster,
    history: &History,
    since: Moment,
) -> Result<Evaluation, Unknown> {
    let (_, mut sent) =
        observations::requests(REQUEST, history.clients.api_reads(), history, since)?;
    let answers = by_server(sent_since(history, since), true);
    let unused = names
        .iter()
        .filter(|name| !answers.contains_key(&Some(name.as_str())));
    let unused: Vec<_> = unused
        .map(|name| format!("{name} has served no request through the load balancer"))
        .collect();
    if unused.is_empty() {
        return Ok(Evaluation::True);
    }
    let unused = unused.join("; ");
    // An unattributed response may have come from a master whose certificate is not known yet.
    if answers.contains_key(&None) && !names.iter().all(|name| is_recognizable(name, history)) {
        return Err(Unknown::new(
            Obstacle::Quorate,
            "cannot identify the API server behind some responses since the step began",
        ));
    }
    let all: usize = answers.values().sum();
    if all < RESPONSES_PER_MASTER * cluster.masters().count() {
        let obstacle = if sent.all(|request| request.ok) {
            Obstacle::TooEarly
        } else {
            Obstacle::Cluster
        };
        return Err(Unknown::new(
            obstacle,
            format!("{unused} ({all} responses since the step began)"),
        ));
    }
    Ok(Evaluation::fails(unused))
}

/// Returns true if any request has ever been attributed to this master's API server.
fn is_recognizable(name: &MachineName, history: &History) -> bool {
    history
        .clients
        .api_reads()
        .iter()
        .any(|request| request.server.as_deref() == Some(name.as_str()))
}

/// True if the readiness of a master's API server equals `ready`.
fn evaluate_server(
    name: &MachineName,
    ready: bool,
    history: &History,
    since: Moment,
) -> Result<Evaluation, Unknown> {
    let what = format!("the API server on {name}");
    let server = observations::latest(
        &what,
        history.api_server_readiness.get(name),
        observations::MAX_RESPONSE_AGE,
        history,
        since,
    )?;
    // An unchanged response is recorded only every few seconds, so compare the fault with the
    // current time instead of the response's timestamp.
    let recent = history
        .faults
        .last()
        .filter(|fault| history.now < fault.confirmed + STALE_READINESS);
    if let Some(fault) = recent
        && server.ready
    {
        let reason =
            format!("{what} may still be reporting its readiness from before the last fault");
        return Err(Unknown::new(Obstacle::TooEarly, reason).since(fault.confirmed));
    }
    Ok(Evaluation::from_problem(if ready {
        unready(name, history)
    } else {
        server.ready.then(|| format!("{what} is ready"))
    })
    .with(Subject::machine(name)))
}

/// Describes since when and why a master's API server has been unready, or returns `None`.
pub(super) fn unready(name: &MachineName, history: &History) -> Option<String> {
    let server = history
        .api_server_readiness
        .get(name)
        .filter(|server| !server.ready)?;
    let error = server.error.as_deref().unwrap_or("no reason given");
    Some(format!(
        "the API server on {name} has not been ready since {}: {error}",
        history.clock.show(server.unchanged_since)
    ))
}

/// Returns the API requests sent since `since`.
fn sent_since(
    history: &History,
    since: Moment,
) -> impl DoubleEndedIterator<Item = &Request> + Clone {
    between(history.clients.api_reads(), since, Moment::NEVER)
}

impl constructors::Check {
    /// The latest request to the API through the load balancer succeeded.
    ///
    /// YAML: `api: reachable`
    pub fn api_reachable() -> Self {
        Self(json!({ "api": "reachable" }))
    }

    /// The API servers on these masters are ready, according to a direct request to `/readyz`.
    ///
    /// YAML: `api: { is: reachable, on: master2 }`
    pub fn api_reachable_on(masters: impl Into<constructors::Target>) -> Self {
        Self(json!({ "api": { "is": "reachable", "on": masters.into() } }))
    }

    /// The last eight requests to the API through the load balancer failed.
    ///
    /// YAML: `api: unreachable`
    pub fn api_unreachable() -> Self {
        Self(json!({ "api": "unreachable" }))
    }

    /// The API servers on these masters are unreachable or not ready, according to a direct request
    /// to `/readyz`.
    ///
    /// YAML: `api: { is: unreachable, on: master2 }`
    pub fn api_unreachable_on(masters: impl Into<constructors::Target>) -> Self {
        Self(json!({ "api": { "is": "unreachable", "on": masters.into() } }))
    }

    /// Every master has served a request through the load balancer since the step began. This check
    /// cannot be an invariant.
    ///
    /// YAML: `api: balanced`
    pub fn api_balanced() -> Self {
        Self(json!({ "api": "balanced" }))
    }

    /// Like [`api_balanced`](Self::api_balanced), but only for these masters.
    ///
    /// YAML: `api: { is: balanced, on: master2 }`
    pub fn api_balanced_on(masters: impl Into<constructors::Target>) -> Self {
        Self(json!({ "api": { "is": "balanced", "on": masters.into() } }))
    }
}

#[cfg(test)]
constructors::tests::documented![
    Check::api_reachable(),
    Check::api_reachable_on("master2"),
    Check::api_unreachable(),
    Check::api_unreachable_on("master2"),
    Check::api_balanced(),
    Check::api_balanced_on("master2"),
];
