//! Proposes limits from what clients saw during the times that a saved scenario goes through again.

use std::time::Duration;

use quorate_engine::scenario::{Action, Scenario};
use quorate_model::history::{History, Outage, Periods, Request};
use quorate_model::text::time;
use quorate_model::{App, Destination, Probe};
use quorate_steps::check::{Invariant, Traffic};
use quorate_syntax::{Node, flow};

use super::Item;
use super::replay::rounded_up;
use crate::diary::{Diary, Entry};

pub(super) const MARGIN: &str = "\
# A proposed limit is twice the measured value, plus 5 s or 3 %, rounded up.
# Pauses of writes to the API have none: they vary too much.";

/// The invariants that the session had, and new ones for each client without a limit.
pub(super) fn propose<'a>(
    scenario: &Scenario,
    diary: &Diary,
    history: &History,
    replayed: &Periods,
) -> Vec<Item<'a>> {
    let measurer = Measurer { history, replayed };
    let invariants = scenario.invariants();
    let timed = Vec::from_iter(
        invariants
            .iter()
            .filter(|it| !it.is_about_each_write())
            .filter_map(Invariant::traffic),
    );
    let mut items = Vec::new();
    if !timed
        .iter()
        .any(|traffic| traffic.clients().contains(&Traffic::Api))
    {
        items.extend(measurer.of_api(&App::reused_api_clients(&scenario.cluster)));
    }
    // A command may have created what later clients ask.
    let early = diary
        .entries
        .iter()
        .take_while(|it| !matches!(it.step.action, Action::Run(_)));
    for entry in early.filter(|it| it.adds_client && it.result.is_ok()) {
        items.extend(measurer.of_probe(entry));
    }
    let written = scenario
        .written
        .get("always")
        .and_then(Node::items)
        .unwrap_or_default();
    items.extend(written.iter().map(|it| Item {
        node: it.clone(),
        comment: String::new(),
        entry: None,
    }));
    if !invariants.iter().any(|it| it.needs_audit(None)) {
        items.push(Item::new("writes: { none-lost: true }", ""));
    }
    items
}

struct Measurer<'a> {
    history: &'a History,
    replayed: &'a Periods,
}

/// What a client has felt.
struct Felt {
    /// Its longest outage.
    outage: Duration,
    /// The share of its requests that have failed, if that is worth a limit.
    percent: Option<f64>,
}

impl Measurer<'_> {
    /// `None` if the client has missed a fault, or is still in an outage.
    fn measure(&self, client: &App) -> Option<Felt> {
        let requests = self.history.app(client);
        let History { now, .. } = *self.history;
        let from = Request::first_answered(requests)?;
        let counted = self.replayed.without(&self.history.client_off(client));
        let outages = Outage::across(&Periods::always().without(&counted), requests, from, now);
        if self.history.injected().any(|it| it.begun < from) || outages.iter().any(|it| it.open) {
            return None;
        }
        let sent = Vec::from_iter(
            requests
                .iter()
                .filter(|it| it.sent >= from && counted.overlaps(it.sent, it.sent)),
        );
        let failed = sent.iter().filter(|it| !it.ok).count();
        Some(Felt {
            outage: outages
                .iter()
                .map(Outage::duration)
                .max()
                .unwrap_or_default(),
            percent: Some(100.0 * failed as f64 / sent.len().max(1) as f64),
        })
    }

    fn worst<'c>(&self, clients: impl Iterator<Item = &'c App>) -> Option<Felt> {
        let each: Option<Vec<Felt>> = clients.map(|client| self.measure(client)).collect();
        each?.into_iter().reduce(|one, other| Felt {
            outage: one.outage.max(other.outage),
            percent: one
                .percent
                .zip(other.percent)
                .map(|(one, other)| one.max(other)),
        })
    }

    /// An outage threshold for all API clients, and tighter thresholds for new connections.
    fn of_api<'a>(&self, reused: &[App]) -> Vec<Item<'a>> {
        let Some(new) = self.measure(&App::API) else {
            return Vec::new();
        };
        let all = self.worst(reused.iter()).map(|reused| Felt {
            outage: reused.outage.max(new.outage),
            percent: None,
        });
        let mut items = Vec::from_iter(all.map(|all| all.limit("api", Vec::new())));
        items.push(new.limit("api", vec!["connection: new".to_owned()]));
        items
    }

    /// The limit for the clients that a line has added.
    fn of_probe<'a>(&self, entry: &Entry) -> Option<Item<'a>> {
        let apps = entry.step.check()?.spec().apps;
        let App::Probe(Probe { to, is_reused, .. }) = apps.first()? else {
            return None;
        };
        let (key, address) = match to {
            Destination::Api => ("api", "is"),
            Destination::Http(_) => ("http", "url"),
            Destination::Tcp(_) => ("tcp", "address"),
            Destination::Lookup(_) => ("lookup", "name"),
        };
        let client = entry.node.get("expect")?.get(key)?.or_value_of(address);
        let keys = client.entries()?.iter().filter(|it| it.key != "is");
        let mut keys = Vec::from_iter(keys.map(flow::entry));
        if *to == Destination::Api {
            // A threshold on reused connections covers every master, but the check has measured one.
            if *is_reused {
                return None;
            }
            if client.get("connection").is_none() {
                keys.push("connection: new".to_owned());
            }
        }
        let mut felt = self.worst(apps.iter())?;
        // Whether a fault hits the one connection is a matter of chance.
        felt.percent = felt.percent.filter(|_| !is_reused);
        Some(felt.limit(key, keys))
    }
}

impl Felt {
    fn limit<'a>(&self, client: &str, mut keys: Vec<String>) -> Item<'a> {
        keys.push(format!(
            "outage-below: {}",
            rounded_up(
                2 * self.outage + Duration::from_secs(5),
                Duration::from_secs(1)
            )
        ));
        let mut comment = format!("measured {}", time(self.outage));
        let allowed = self.percent.map(|it| (it, (2.0 * it + 3.0).ceil()));
        if let Some((percent, allowed)) = allowed.filter(|(_, allowed)| *allowed < 100.0) {
            keys.push(format!("error-share-below: {allowed}%"));
            comment += &format!(" and {percent:.1} %");
        }
        Item::new(&format!("{client}: {{ {} }}", keys.join(", ")), comment)
    }
}
