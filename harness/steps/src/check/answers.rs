//! The `http`, `tcp`, `lookup`, `sites` and `journey` checks, which test whether a client's requests succeed.
//! They use the same clients as the thresholds in `always`.

use quorate_model::history::{History, Request};
use quorate_model::{
    ClientId, Cluster, Destination, Evaluation, Except, Moment, Obstacle, Probe, StepTarget,
    SymptomKind, Unknown,
};
use quorate_syntax::Problems;
use quorate_syntax::table::Field;

use super::clients::{ClientSyntax, IS_REACHABLE};
use super::definition::{CheckSpec, Definition, target_machines};
use super::key::{CheckYaml, Key, NODES};
use super::statement::Check;
use super::{app, clients, observations};

/// The number of consecutive failed requests, all sent since the step began, after which a server
/// is considered unreachable.
const UNREACHABLE: usize = 8;

pub(super) static HTTP: Key = Key {
    fields: &[Field::required(
        "http: \"http://master1:30080/\"",
        "The latest request to this URL got the expected response, by default a status below 400",
        || clients::HTTP.schema(),
    )],
    doc: "",
    decode,
};

pub(super) static TCP: Key = Key {
    fields: &[Field::required(
        "tcp: \"master1:30080\"",
        "The latest TCP connection attempt to this host and port succeeded",
        || clients::TCP.schema(),
    )],
    doc: "",
    decode,
};

pub(super) static LOOKUP: Key = Key {
    fields: &[Field::required(
        "lookup: { name: kubernetes.default.svc, from: nodes }",
        "The latest DNS lookup of this name returned an address",
        || clients::LOOKUP.schema(),
    )],
    doc: "",
    decode,
};

pub(super) static SITES: Key = Key {
    fields: &[Field::required(
        "sites: reachable",
        "The latest request to every Ingress, HTTPRoute and exposed Service succeeded",
        || clients::SITES.schema(),
    )],
    doc: "",
    decode: |yaml, problems| {
        clients::SITES.read(yaml, problems, |yaml, problems| {
            Some(check_of(Probe::to(Destination::AllSites), yaml, problems))
        })
    },
};

pub(super) static JOURNEY: Key = Key {
    fields: &[Field::required(
        "journey: { name: login, run: hurl login.hurl, url: \"http://master1:30080/\" }",
        "The latest execution of this journey succeeded",
        || clients::JOURNEY.schema(),
    )],
    doc: "",
    decode,
};

fn decode(yaml: &CheckYaml<'_>, problems: &mut Problems) -> Option<Check> {
    let shape = ClientSyntax::of(yaml.key)?;
    shape.read(yaml, problems, |yaml, problems| {
        let probe = app::decode(&shape.check, &yaml.fields, yaml.scope, problems)?;
        Some(check_of(probe, yaml, problems))
    })
}

/// Builds the check for `probe`, applying the `from` and `is` keys.
pub(super) fn check_of(probe: Probe, yaml: &CheckYaml<'_>, problems: &mut Problems) -> Check {
    let from = match probe.to {
        Destination::AllSites => None,
        _ => yaml.read_machine_target("from", NODES, problems),
    };
    let (name, clients) = match &from {
        None => (probe.to_string(), vec![ClientId::Probe(probe)]),
        Some(from) => {
            let nodes = match from {
                StepTarget::Machines(machines) | StepTarget::Except(Except { machines, .. }) => {
                    machines.clone()
                }
                StepTarget::Chosen(_) | StepTarget::Selector { .. } => {
                    yaml.scope.machines_with_roles(NODES)
                }
            };
            (
                app::describe(&probe, from),
                nodes.into_iter().map(|node| probe.on(node)).collect(),
            )
        }
    };
    let is_reachable = yaml
        .read_keyword("is", &IS_REACHABLE, problems)
        .unwrap_or(true);
    Check::new(Answers {
        name,
        clients,
        from,
        is_reachable,
    })
}

/// Asserts that a server is reachable from all clients, or unreachable from all of them.
#[derive(Debug)]
struct Answers {
    name: String,
    /// One client per node that `from` can select, or a single client on the host.
    clients: Vec<ClientId>,
    from: Option<StepTarget>,
    is_reachable: bool,
}

impl Definition for Answers {
    fn spec(&self) -> CheckSpec<'_> {
        let (article, symptom) = match self.is_reachable {
            true if self.clients.iter().any(ClientId::is_api) => {
                ("an", SymptomKind::ApiUnavailable)
            }
            true => ("an", SymptomKind::RequestsFailed),
            false => ("no", SymptomKind::NotDisrupted),
        };
        CheckSpec {
            required_clients: &self.clients,
            on: self.from.as_ref(),
            roles: NODES,
            ..CheckSpec::new(symptom, format!("{article} answer from {}", self.name))
        }
    }

    fn evaluate(
        &self,
        cluster: &Cluster,
        history: &History,
        since: Moment,
    ) -> Result<Evaluation, Unknown> {
        let nodes = target_machines(self.from.as_ref(), cluster, history);
        let is_selected =
            |client: &&ClientId| client.machine().is_none_or(|node| nodes.contains(node));
        let clients = history.sites.expand(&self.clients);
        let each = clients.iter().filter(is_selected).filter_map(|client| {
            let since = observations::running_since(client, history, since)?;
            Some(
                self.evaluate_one(client, history, since)
                    .unwrap_or_else(Evaluation::Unknown)
                    .with(app::symptom_of(client)),
            )
        });
        let each: Vec<Evaluation> = each.collect();
        if each.is_empty() {
            let reason = format!(
                "{} is down, so no requests can be sent from there",
                nodes.join(", ")
            );
            return Err(Unknown::new(Obstacle::Quorate, reason));
        }
        Ok(Evaluation::all(each))
    }
}

impl Answers {
    fn evaluate_one(
        &self,
        client: &ClientId,
        history: &History,
        since: Moment,
    ) -> Result<Evaluation, Unknown> {
        let what = format!("request to {client}");
        let (last, sent) =
            observations::requests(&what, history.clients.requests_of(client), history, since)
                .map_err(|unknown| explain(client, unknown, history, since))?;
        Ok(if self.is_reachable {
            Evaluation::from_problem(
                (!last.ok).then(|| format!("{client} is failing: {}", last.error_message())),
            )
        } else {
            unreachable(&client.to_string(), "", sent)
        })
    }
}

/// Evaluates whether `server` is unreachable, given the requests sent to it. `route` is inserted
/// into the failure message, as in ` through the load balancer`.
pub(super) fn unreachable<'a>(
    server: &str,
    route: &str,
    sent: impl DoubleEndedIterator<Item = &'a Request>,
) -> Evaluation {
    let latest: Vec<_> = sent.rev().take(UNREACHABLE).collect();
    let failed = latest.iter().take_while(|request| !request.ok).count();
    let too_few = format!(
        "only the last {failed} requests to {server} failed, but `unreachable` requires \
         {UNREACHABLE} in a row"
    );
    match failed {
        UNREACHABLE => Evaluation::True,
        0 => Evaluation::fails(format!(
            "{server} is reachable{route}: the last request succeeded"
        )),
        _ if failed == latest.len() => Evaluation::unknown(Obstacle::TooEarly, too_few),
        _ => Evaluation::fails(too_few),
    }
}

/// Replaces `unknown` with the client's own reason for not sending requests, if it recorded one.
fn explain(client: &ClientId, unknown: Unknown, history: &History, since: Moment) -> Unknown {
    let unsent = history.clients.unsent().get(client);
    let latest = unsent.and_then(|all| all.last());
    match latest.filter(|cause| cause.at >= unknown.since.unwrap_or(since)) {
        Some(latest) => Unknown {
            since: unknown.since,
            ..Unknown::clone(latest)
        },
        None => unknown,
    }
}
