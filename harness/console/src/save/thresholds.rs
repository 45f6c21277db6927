//! Proposes outage thresholds based on the outages measured during a session.

use std::time::Duration;

use quorate_engine::scenario::{Action, Scenario};
use quorate_model::history::{History, Outage, Request};
use quorate_model::text::{format_duration, time};
use quorate_model::{App, Destination, Probe};
use quorate_steps::check::{Invariant, Traffic};
use quorate_syntax::flow;

use super::TypedStep;

pub(super) const COMMENT: &str = "# Proposed thresholds are twice the measured outage, plus 5 s.";

/// Returns entries for `always`: one for the API, unless the scenario already has an API threshold,
/// and one for each client started in the session.
pub(super) fn propose(
    scenario: &Scenario,
    entered: &[TypedStep],
    history: &History,
) -> Vec<String> {
    let invariants = scenario.invariants();
    // Invariants about individual writes, such as `none-lost`, do not limit outages.
    let has_api_threshold = invariants
        .iter()
        .filter(|invariant| !invariant.is_about_each_write())
        .filter_map(Invariant::traffic)
        .any(|traffic| traffic.clients().contains(&Traffic::Api));
    let mut lines = Vec::new();
    if !has_api_threshold {
        let mut clients = App::reused_api_clients(&scenario.cluster);
        clients.push(App::API);
        lines.extend(threshold("api", Vec::new(), &clients, history));
    }
    // Skip clients started after a `run` step. Invariants start before the first step, so they
    // would fail if the `run` step is what creates the client's target.
    let before_commands = entered
        .iter()
        .take_while(|entered| !matches!(entered.step.action, Action::Run(_)));
    let added = before_commands.filter(|entered| entered.adds_client && entered.has_passed);
    lines.extend(added.filter_map(|entered| threshold_for_added_client(entered, history)));
    lines
}

fn threshold_for_added_client(entered: &TypedStep, history: &History) -> Option<String> {
    let clients = entered.step.check()?.spec().apps;
    let App::Probe(Probe { to, .. }) = clients.first()? else {
        return None;
    };
    let (kind, address) = match to {
        Destination::Api => return None,
        Destination::Http(_) => ("http", "url"),
        Destination::Tcp(_) => ("tcp", "address"),
        Destination::Lookup(_) => ("lookup", "name"),
    };
    let client = entered.node.get("expect")?.get(kind)?.or_value_of(address);
    let keys = client.entries()?.iter().filter(|entry| entry.key != "is");
    threshold(kind, keys.map(flow::entry).collect(), clients, history)
}

/// Formats an outage threshold for `clients`, which `kind` and `keys` identify in YAML.
fn threshold(
    kind: &str,
    mut keys: Vec<String>,
    clients: &[App],
    history: &History,
) -> Option<String> {
    let mut longest = Duration::ZERO;
    for client in clients {
        longest = longest.max(longest_outage(client, history)?);
    }
    let allowed = Duration::from_secs((2 * longest).as_secs() + 5);
    keys.push(format!("outage-below: {}", format_duration(allowed)));
    let keys = keys.join(", ");
    Some(format!(
        "- {kind}: {{ {keys} }} # measured {}",
        time(longest)
    ))
}

/// Returns the client's longest outage, or `None` if the client had no success before the first
/// fault or is still failing.
fn longest_outage(client: &App, history: &History) -> Option<Duration> {
    let requests = history.requests_of(client);
    let from = Request::first_answered(requests)?;
    let outages = Outage::across(&history.client_off(client), requests, from, history.now);
    if history.injected().any(|fault| fault.begun < from)
        || outages.iter().any(|outage| outage.open)
    {
        return None;
    }
    Some(
        outages
            .iter()
            .map(Outage::duration)
            .max()
            .unwrap_or_default(),
    )
}
