//! Keeps the steps of a saved scenario on the same machines as each other.
//!
//! A person types `kill: etcd-leader`, sees that this was master2, and types `start: master2`. The
//! next run may choose another machine, so the second step must say `chosen`. If that is not enough,
//! all choices become names.

use std::collections::BTreeSet;

use quorate_engine::scenario::Scenario;
use quorate_model::{MachineName, Target};
use quorate_syntax::target::{CHOSEN, choice_in};
use quorate_syntax::{Node, Problems, Value, flow, target};

use super::Item;
use crate::diary::{Diary, Entry};

/// Rewrites the targets of the steps. Returns a comment if choices had to become names.
pub(super) fn align(
    steps: &mut [Item<'_>],
    always: &[Item<'_>],
    scenario: &Scenario,
    diary: &Diary,
) -> Option<&'static str> {
    let referring = with_references(steps, diary);
    let clients = scenario.written.get("clients");
    let all = referring
        .iter()
        .chain(always.iter().map(|it| &it.node))
        .chain(clients);
    let text: String = all.map(flow::value).collect();
    let words: BTreeSet<&str> = text
        .split(|c: char| !c.is_alphanumeric() && c != '-')
        .collect();

    let cluster = &scenario.cluster;
    let choices = diary.entries.iter().flat_map(|it| &it.choices);
    let roles = Vec::from_iter(choices.flat_map(|(part, _)| part.roles(cluster.roles())));
    let names_a_candidate = cluster
        .machines
        .values()
        .any(|it| roles.contains(&it.role) && words.contains(it.name.as_str()));
    if names_a_candidate {
        steps.iter_mut().for_each(pin);
        return Some(
            "Choices became names, because other lines name machines that they could choose.",
        );
    }
    for (item, node) in steps.iter_mut().zip(referring) {
        item.node = node;
    }
    None
}

/// The steps, with a reference wherever they mean the machines of an earlier choice.
fn with_references(steps: &[Item<'_>], diary: &Diary) -> Vec<Node> {
    let is_only_choice = diary.entries.iter().flat_map(|it| &it.choices).count() == 1;
    let mut known: Vec<(String, BTreeSet<MachineName>)> = Vec::new();
    let mut nodes = Vec::new();
    for item in steps {
        let mut node = item.node.clone();
        let is_left_out = item.entry.is_some_and(|it| it.result.is_err());
        for target in targets(&mut node).into_iter().filter(|_| !is_left_out) {
            let Some(machines) = meaning(target, item.entry).map(BTreeSet::from_iter) else {
                continue;
            };
            let text = target.scalar().unwrap_or_default();
            let has_chosen = |part| {
                item.entry
                    .is_some_and(|it| it.choices.iter().any(|it| it.0 == part))
            };
            if let Some((_, name)) = choice_in(text).filter(|(part, _)| has_chosen(*part)) {
                let name = match name.filter(|name| known.iter().all(|(it, _)| it != name)) {
                    Some(name) => name.to_owned(),
                    None if is_only_choice => CHOSEN.to_owned(),
                    None => format!("victim{}", known.len() + 1),
                };
                if name != CHOSEN {
                    let choice = text.split(" as ").next().unwrap_or(text);
                    target.value = Value::Scalar(format!("{choice} as {name}"));
                }
                known.push((name, machines));
            } else if !known.contains(&(text.to_owned(), machines.clone()))
                && let Some((name, _)) = known.iter().rfind(|(_, it)| *it == machines)
            {
                target.value = Value::Scalar(name.clone());
            }
        }
        nodes.push(node);
    }
    nodes
}

/// Replaces the choices of a step, and its references to choices, with names.
fn pin(item: &mut Item<'_>) {
    for target in targets(&mut item.node) {
        if let Some(machines) = meaning(target, item.entry) {
            *target = Item::new(&written(&machines), "").node;
        }
    }
}

/// Machines as a target.
pub(super) fn written(machines: &[MachineName]) -> String {
    match machines {
        [only] => only.to_string(),
        _ => format!(
            "[{}]",
            Vec::from_iter(machines.iter().map(MachineName::as_str)).join(", ")
        ),
    }
}

/// The machines that a value has stood for, unless it is a group or no target at all.
fn meaning(node: &Node, entry: Option<&Entry>) -> Option<Vec<MachineName>> {
    let text = node.scalar().unwrap_or_default();
    let Some(entry) = entry else {
        let names = node.items().unwrap_or(std::slice::from_ref(node)).iter();
        return names
            .map(|it| Some(MachineName(it.scalar()?.to_owned())))
            .collect();
    };
    if target::group(text, entry.scope.roles()).is_some() {
        return None;
    }
    match target::decode(node, &entry.scope, &mut Problems::default())? {
        Target::Machines(machines) => Some(machines),
        Target::NewChoice { part, .. } => entry
            .choices
            .iter()
            .rfind(|it| it.0 == part)
            .map(|it| it.1.clone()),
        Target::Chosen(_) | Target::Except(_) => None,
    }
}

/// The values in a step that may be targets.
fn targets(step: &mut Node) -> Vec<&mut Node> {
    let Value::Map(entries) = &mut step.value else {
        return Vec::new();
    };
    let mut found = Vec::new();
    for entry in entries {
        let is_fault = quorate_steps::fault::KEYS
            .iter()
            .any(|it| it.name() == entry.key);
        if entry.value.entries().is_some() {
            found.extend(targets(&mut entry.value));
        } else if is_fault
            || ["on", "from", "node", "repairs", "upgrade"].contains(&entry.key.as_str())
        {
            found.push(&mut entry.value);
        }
    }
    found
}
