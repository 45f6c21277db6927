//! Whether the requests of clients get answers. They are the same clients that limits use.

use quorate_model::history::{History, Request};
use quorate_model::{
    App, Cluster, Evaluation, Except, Moment, Obstacle, Probe, SymptomKind, Target, Unknown,
};
use quorate_syntax::Problems;
use quorate_syntax::table::Field;

use super::clients::{IS_REACHABLE, Shape};
use super::definition::{CheckSpec, Definition, targeted};
use super::key::{CheckYaml, Key, NODES};
use super::statement::Check;
use super::{app, clients, observations};

/// A server counts as unreachable after this many failed requests in a row, all sent since the step
/// began.
const UNREACHABLE: usize = 8;

pub(super) static HTTP: Key = Key {
    fields: &[Field::required(
        "http: \"http://master1:30080/\"",
        "The latest request to this URL got a status below 400",
        || clients::HTTP.schema(),
    )],
    doc: "",
    decode,
};

pub(super) static TCP: Key = Key {
    fields: &[Field::required(
        "tcp: \"master1:30080\"",
        "The latest attempt to connect to this host and port succeeded",
        || clients::TCP.schema(),
    )],
    doc: "",
    decode,
};

pub(super) static LOOKUP: Key = Key {
    fields: &[Field::required(
        "lookup: shop.example.com",
        "The latest DNS lookup of this name found an address",
        || clients::LOOKUP.schema(),
    )],
    doc: "",
    decode,
};

fn decode(given: &CheckYaml<'_>, problems: &mut Problems) -> Option<Check> {
    let shape = Shape::of(given.key)?;
    shape.read(given, problems, |given, problems| {
        let probe = app::decode(&shape.check, &given.fields, given.scope, problems)?;
        Some(check_of(probe, given, problems))
    })
}

/// The check of a probe, with the keys `from` and `is`.
pub(super) fn check_of(probe: Probe, given: &CheckYaml<'_>, problems: &mut Problems) -> Check {
    let from = given.machines("from", NODES, problems);
    let (name, clients) = match &from {
        None => (probe.to_string(), vec![App::Probe(probe)]),
        Some(from) => {
            let nodes = match from {
                Target::Machines(machines) | Target::Except(Except { machines, .. }) => {
                    machines.clone()
                }
                Target::Chosen(_) | Target::Selector { .. } => given.scope.of(NODES),
            };
            (
                app::describe(&probe, from),
                nodes.into_iter().map(|it| probe.on(it)).collect(),
            )
        }
    };
    let is_reachable = given.word("is", &IS_REACHABLE, problems).unwrap_or(true);
    Check::new(Answers {
        name,
        clients,
        from,
        is_reachable,
    })
}

/// All clients get answers, or none of them does.
#[derive(Debug)]
struct Answers {
    name: String,
    /// One for each node that `from` can mean, or else the one on this host.
    clients: Vec<App>,
    from: Option<Target>,
    is_reachable: bool,
}

impl Definition for Answers {
    fn spec(&self) -> CheckSpec<'_> {
        let (how_many, symptom) = match self.is_reachable {
            true if self.clients.iter().any(App::is_api) => ("an", SymptomKind::ApiUnavailable),
            true => ("an", SymptomKind::RequestsFailed),
            false => ("no", SymptomKind::NotDisrupted),
        };
        CheckSpec {
            apps: &self.clients,
            on: self.from.as_ref(),
            roles: NODES,
            ..CheckSpec::new(symptom, format!("{how_many} answer from {}", self.name))
        }
    }

    fn evaluate(
        &self,
        cluster: &Cluster,
        history: &History,
        since: Moment,
    ) -> Result<Evaluation, Unknown> {
        let nodes = targeted(self.from.as_ref(), cluster, history);
        let is_meant = |client: &&App| {
            client
                .machine()
                .is_none_or(|it| nodes.contains(&it.as_str()))
        };
        let each = self.clients.iter().filter(is_meant).filter_map(|client| {
            let since = observations::running_since(client, history, since)?;
            Some(
                self.evaluate_one(client, history, since)
                    .unwrap_or_else(Evaluation::Unknown)
                    .with(app::symptom_of(client)),
            )
        });
        let each: Vec<Evaluation> = each.collect();
        if each.is_empty() {
            let reason = format!("{} is down, so its pods send no requests", nodes.join(", "));
            return Err(Unknown::new(Obstacle::Quorate, reason));
        }
        Ok(Evaluation::all(each))
    }
}

impl Answers {
    fn evaluate_one(
        &self,
        app: &App,
        history: &History,
        since: Moment,
    ) -> Result<Evaluation, Unknown> {
        let what = format!("attempt to use {app}");
        let (last, sent) = observations::requests(&what, history.app(app), history, since)
            .map_err(|unknown| explain(app, unknown, history, since))?;
        Ok(match self.is_reachable {
            true => Evaluation::unless(
                (!last.ok).then(|| format!("{app} does not work: {}", last.why())),
            ),
            false => unreachable(&app.to_string(), "", sent),
        })
    }
}

/// Whether a server does not answer these requests. `way` says how they get there.
pub(super) fn unreachable<'a>(
    server: &str,
    way: &str,
    sent: impl DoubleEndedIterator<Item = &'a Request>,
) -> Evaluation {
    let latest: Vec<_> = sent.rev().take(UNREACHABLE).collect();
    let failed = latest.iter().take_while(|request| !request.ok).count();
    let too_few = format!(
        "only the last {failed} requests to {server} failed; unreachable means {UNREACHABLE} in a row"
    );
    match failed {
        UNREACHABLE => Evaluation::True,
        0 => Evaluation::fails(format!("{server} answers{way}: the last request succeeded")),
        _ if failed == latest.len() => Evaluation::unknown(Obstacle::TooEarly, too_few),
        _ => Evaluation::fails(too_few),
    }
}

/// Why a client has sent no requests, if it has said so.
fn explain(app: &App, unknown: Unknown, history: &History, since: Moment) -> Unknown {
    let unsent = history.unsent.get(app);
    let latest = unsent.and_then(|all| all.last());
    match latest.filter(|it| it.at >= unknown.since.unwrap_or(since)) {
        Some(latest) => Unknown {
            since: unknown.since,
            ..Unknown::clone(latest)
        },
        None => unknown,
    }
}
