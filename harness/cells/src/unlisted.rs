//! Finds the nodes that a run over each machine has left out, because the cluster file lacks them.

use std::collections::BTreeMap;

use quorate_model::event::{Event, EventKind, Ready};
use quorate_model::gap::Gap;
use quorate_model::{MachineName, SelectorRule};

/// Returns the nodes that a rotating selector would have chosen if the cluster file listed them.
/// A selector counts once it has chosen every node that it can.
pub fn unlisted_nodes(events: &[Event]) -> Vec<&MachineName> {
    let mut settings = None;
    let mut is_master = BTreeMap::new();
    let mut rotations = Vec::new();
    for event in events {
        match &event.kind {
            EventKind::RunStarted { cluster: None, .. } => return Vec::new(),
            EventKind::Settings { settings: all } => settings = Some(all),
            EventKind::Node {
                node,
                ready: Ready::Absent,
                ..
            } => _ = is_master.remove(node),
            EventKind::Node { node, roles, .. } => {
                is_master.insert(node, roles.iter().any(|role| role == "control-plane"));
            }
            EventKind::Selection { rule, machines, .. } if rule.rotates() => {
                rotations.extend(machines.iter().map(|machine| (*rule, machine)));
            }
            _ => {}
        }
    }
    let Some(settings) = settings else {
        return Vec::new();
    };
    let is_listed = |node: &MachineName| settings.contains_key(&format!("machines.{node}"));
    let covers = |rule: SelectorRule, node: &MachineName| match rule {
        SelectorRule::NextMaster => is_master[node],
        SelectorRule::NextWorker => !is_master[node],
        _ => true,
    };
    let (listed, mut unlisted): (Vec<_>, Vec<_>) =
        is_master.keys().copied().partition(|it| is_listed(it));
    let mut rules = Vec::from_iter(rotations.iter().map(|(rule, _)| *rule));
    rules.dedup();
    rules.retain(|rule| {
        let mut candidates = listed.iter().filter(|node| covers(*rule, node));
        candidates.all(|node| rotations.contains(&(*rule, *node)))
    });
    unlisted.retain(|node| rules.iter().any(|rule| covers(*rule, node)));
    unlisted
}

/// Returns a gap for each of the [`unlisted_nodes`].
pub fn unlisted_gaps(events: &[Event]) -> Vec<Gap> {
    let gap = |node: &MachineName| {
        Gap::new(
            format!("node:{node}"),
            format!("the loss of {node}"),
            "the cluster has this node, but the cluster file does not list it",
            "add the node under `machines` in the cluster file",
        )
    };
    unlisted_nodes(events).into_iter().map(gap).collect()
}
