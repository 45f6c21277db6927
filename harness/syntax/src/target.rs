//! Parses targets, which specify the machines that a step acts on.
//!
//! A target is a machine (`master2`), a list, a group (`workers with zone=a`), a selector
//! (`etcd-leader as victim`), or an earlier selection (`victim` or `chosen`).

use std::collections::BTreeSet;

use quorate_model::source::Place;
use quorate_model::text::quoted;
use quorate_model::{
    EntryKind, EntryPoint, Except, MachineName, Peers, Role, Roles, SelectorArgument, SelectorRule,
    Service, StepTarget,
};
use serde_json::{Value as Json, json};

use crate::command::CommandLocation;
use crate::scope::Scope;
use crate::{Node, Problems, Value, command, listed, name, selector};

/// The kinds of workload that `worker-of` accepts.
const OWNERS: [&str; 3] = ["Deployment", "StatefulSet", "DaemonSet"];
/// The keyword that refers to the latest selection.
pub const CHOSEN: &str = "chosen";
const WITH: &str = " with ";
const EXCEPT: &str = " except ";

/// Returns the roles that make up a group, or `None` if `word` is not a group name.
pub fn group(word: &str, roles: Roles) -> Option<&'static [Role]> {
    Some(match word {
        "masters" | "all-masters" | "control-plane" => &[Role::Master],
        "workers" => &[Role::Worker],
        "nodes" => &[Role::Master, Role::Worker],
        "etcd" => Service::Etcd.roles(roles),
        "machines" => &Role::ALL,
        _ => return None,
    })
}

/// Returns true if `word` is a target keyword, which cannot name a machine or a selection.
pub fn is_reserved(word: &str) -> bool {
    matches!(word, CHOSEN | "others" | "other-masters")
        || group(word, Roles::new(|_| true, false)).is_some()
        || SelectorRule::of(word).is_some()
}

/// Decodes a target.
pub fn decode(node: &Node, scope: &Scope, problems: &mut Problems) -> Option<StepTarget> {
    match &node.value {
        Value::Scalar(word) => decode_word(word, &node.place, scope, problems),
        Value::List(items) if !items.is_empty() => {
            decode_list(items, scope, problems).map(StepTarget::Machines)
        }
        _ => {
            let fix = "use a machine or group name, such as `master2` or `masters`";
            node.expected("a machine or a group", problems).fix(fix);
            None
        }
    }
}

/// Returns the earlier selection that `word` refers to, if it is `chosen` or a name defined with
/// `as`.
pub fn earlier_selection(word: &str, scope: &Scope) -> Option<StepTarget> {
    match word {
        CHOSEN => Some(StepTarget::Chosen(None)),
        name if scope.has_selection(name) => Some(StepTarget::Chosen(Some(name.to_owned()))),
        _ => None,
    }
}

fn decode_word(
    word: &str,
    place: &Place,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<StepTarget> {
    let (expression, name) = with_name(word);
    if let Some(machines) = decode_group(word, place, scope, problems) {
        Some(StepTarget::Machines(machines))
    } else if let Some(machine) = scope.find_machine(word).filter(|_| !is_reserved(word)) {
        Some(StepTarget::Machines(vec![machine.clone()]))
    } else if let Some(StepTarget::Chosen(name)) = earlier_selection(word, scope) {
        Some(scope.selection(name))
    } else if let Some((rule, argument)) = rule(expression) {
        let of = match argument {
            Some(argument) => Some(decode_argument(rule, argument, place, scope, problems)?),
            None => None,
        };
        if name.is_some_and(|name| !is_free(name, place, scope, problems)) {
            return None;
        }
        Some(match (of, name) {
            (Some(SelectorArgument::Rest(rest)), None) => unnamed_rest(rest),
            (of, name) => StepTarget::Selector {
                rule,
                of,
                name: name.map(str::to_owned),
            },
        })
    } else if let Some(rule) = SelectorRule::of(expression) {
        problems
            .error(place, format!("`{rule}` has a missing or invalid argument"))
            .fix(format!("for example: `{}`", example(rule)));
        None
    } else if name.is_some() {
        let problem = format!(
            "{} is not a selector, so it cannot be named with `as`",
            quoted(expression)
        );
        problems.error(place, problem).fix(format!(
            "use one of these selectors: {}",
            listed(selector_examples())
        ));
        None
    } else {
        let or_else = if word
            .split(' ')
            .next()
            .is_some_and(|first| first.contains('='))
        {
            format!(
                ", `node-of {word}` for the nodes of pods, or `nodes with {word}`; some faults also take `{{ pods: {word} }}`"
            )
        } else {
            ", a group such as `masters`, or a selector such as `one-master`".to_owned()
        };
        scope.report_unknown(word, &or_else, place, problems);
        None
    }
}

/// Returns the machines of a group, or `None` if `word` is not a group.
fn decode_group(
    word: &str,
    place: &Place,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<Vec<MachineName>> {
    if let Some((group, labels)) = word.split_once(WITH) {
        if labels.contains(EXCEPT) || with_name(labels).1.is_some() {
            return None;
        }
        let all = decode_group(group, place, scope, problems)?;
        return Some(with_labels(&all, labels, place, scope, problems));
    }
    // `balancer` is not reserved like the other groups, because it is a common machine name.
    let is_balancer = word == "balancer" && !scope.has_machine(word);
    let machines = scope.machines_with_roles(if is_balancer {
        &[Role::Balancer]
    } else {
        group(word, scope.roles())?
    });
    if machines.is_empty() && scope.knows_roles() {
        let fix = if scope.is_existing_cluster {
            "use another target"
        } else {
            "use another target, or a topology such as `stacked-3-workers`"
        };
        problems
            .error(place, format!("the cluster has no {word}"))
            .fix(fix);
    }
    Some(machines)
}

/// Filters `all` to the machines that have every label in the comma-separated `labels`.
fn with_labels(
    all: &[MachineName],
    labels: &str,
    place: &Place,
    scope: &Scope,
    problems: &mut Problems,
) -> Vec<MachineName> {
    let labels_of = |machine: &MachineName| scope.labels.get(machine).into_iter().flatten();
    let mut machines = all.to_vec();
    machines.retain(|machine| {
        labels
            .split(',')
            .all(|label| labels_of(machine).any(|actual| actual == label.trim()))
    });
    if machines.is_empty() && !all.is_empty() && scope.complete {
        let known: BTreeSet<_> = all.iter().flat_map(labels_of).map(String::as_str).collect();
        let fix = if known.is_empty() {
            "add `KEY: VALUE` to the `labels` of the intended entries under `machines`".to_owned()
        } else {
            format!("use one of the group's labels: {}", listed(known))
        };
        problems
            .error(
                place,
                format!("no machine in this group matches {}", quoted(labels)),
            )
            .fix(fix);
    }
    machines
}

/// Decodes the argument of a selector.
fn decode_argument(
    rule: SelectorRule,
    argument: &str,
    place: &Place,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<SelectorArgument> {
    match rule {
        SelectorRule::NodeOf => {
            match argument
                .strip_prefix("$(")
                .and_then(|rest| rest.strip_suffix(')'))
            {
                Some(text) => {
                    let node = Node {
                        is_plain: true,
                        place: place.clone(),
                        value: Value::Scalar(text.to_owned()),
                    };
                    command::decode(&node, CommandLocation::OnHost, problems)
                        .map(SelectorArgument::Command)
                }
                None => {
                    selector::parse(argument, place, scope, problems).map(SelectorArgument::Pods)
                }
            }
        }
        SelectorRule::HolderOf => {
            let held = decode_held(argument);
            if held.is_none() {
                let problem = format!("{} is not a valid Lease or site", quoted(argument));
                let fix = format!(
                    "{}; for a site, start with `ingress/`, `httproute/` or `service/`",
                    name::OBJECT
                );
                problems.error(place, problem).fix(fix);
            }
            held
        }
        SelectorRule::Except => {
            decode_except(argument, place, scope, problems).map(SelectorArgument::Rest)
        }
        _ => {
            let workload = name::object(argument).unwrap_or_else(|| argument.to_owned());
            let exists = scope.has_object(&OWNERS, &workload, place, problems);
            exists.then_some(SelectorArgument::Workload(workload))
        }
    }
}

/// Decodes the argument of `holder-of`. The prefix `lease/` is needed only for a Lease whose
/// namespace is also the name of a kind.
fn decode_held(argument: &str) -> Option<SelectorArgument> {
    let (prefix, rest) = argument.split_once('/').unwrap_or_default();
    let mut kinds = EntryKind::KEYWORDS.iter();
    match kinds.find(|(keyword, _)| *keyword == prefix) {
        Some((_, kind)) => Some(SelectorArgument::Site(EntryPoint::new(
            *kind,
            &name::object(rest)?,
        ))),
        None if prefix == "lease" => name::object(rest).map(SelectorArgument::Lease),
        None => name::object(argument).map(SelectorArgument::Lease),
    }
}

/// Decodes `GROUP except TARGET`.
fn decode_except(
    text: &str,
    place: &Place,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<Except> {
    let (group, without) = text.split_once(EXCEPT)?;
    let group = group.trim();
    let machines = decode_group(group, place, scope, problems);
    let Some(machines) = machines.filter(|_| !before_command(without).contains(EXCEPT)) else {
        problems
            .error(
                place,
                "`except` must have a group on the left and one machine or selector on the right",
            )
            .fix(format!("for example: `{}`", example(SelectorRule::Except)));
        return None;
    };
    let without = decode_word(without.trim(), place, scope, problems)?;
    let mut rest = Except {
        group: group.to_owned(),
        machines,
        without: Box::new(without),
    };
    if let StepTarget::Machines(without) = &*rest.without {
        rest.machines.retain(|machine| !without.contains(machine));
        if rest.machines.is_empty() && scope.knows_roles() {
            problems
                .error(place, format!("{} excludes every machine", quoted(text)))
                .fix("use a larger group, such as `nodes`");
            return None;
        }
    }
    Some(rest)
}

/// Converts an unnamed `except` target. It creates a new selection only if it excludes a selector.
fn unnamed_rest(rest: Except) -> StepTarget {
    match *rest.without {
        StepTarget::Machines(_) => StepTarget::Machines(rest.machines),
        StepTarget::Chosen(_) | StepTarget::Except(_) => StepTarget::Except(rest),
        StepTarget::Selector { .. } => StepTarget::Selector {
            rule: SelectorRule::Except,
            of: Some(SelectorArgument::Rest(rest)),
            name: None,
        },
    }
}

/// Splits a selector into its rule and argument. For example, `worker-of web` has the argument
/// `web`.
fn rule(expression: &str) -> Option<(SelectorRule, Option<&str>)> {
    if before_command(expression).contains(EXCEPT) {
        return Some((SelectorRule::Except, Some(expression)));
    }
    let (rule, argument) = expression
        .split_once(' ')
        .map_or((expression, None), |(rule, argument)| {
            (rule, Some(argument.trim()))
        });
    let rule = SelectorRule::of(rule)?;
    let valid = match rule {
        SelectorRule::Except => false,
        SelectorRule::NodeOf | SelectorRule::HolderOf => argument.is_some(),
        SelectorRule::WorkerOf => argument.is_some_and(|argument| !argument.contains(' ')),
        _ => argument.is_none(),
    };
    valid.then_some((rule, argument))
}

/// Returns the part of a target before any `$(COMMAND)`, whose text must not be parsed as keywords.
fn before_command(text: &str) -> &str {
    text.split("$(").next().unwrap_or(text)
}

/// Splits the name off a selector such as `one-master as victim`.
fn with_name(expression: &str) -> (&str, Option<&str>) {
    expression
        .rsplit_once(" as ")
        .filter(|(_, name)| !name.contains(')'))
        .map_or((expression, None), |(expression, name)| {
            (expression.trim(), Some(name.trim()))
        })
}

/// Collects the selection names that `steps` define with `as`.
pub fn selections(steps: &Node) -> Vec<(String, Place)> {
    match &steps.value {
        Value::Map(entries) => entries
            .iter()
            .flat_map(|entry| selections(&entry.value))
            .collect(),
        Value::List(items) => items.iter().flat_map(selections).collect(),
        Value::Scalar(text) => match with_name(text) {
            (expression, Some(name)) if is_selector_syntax(expression) => {
                vec![(name.to_owned(), steps.place.clone())]
            }
            _ => Vec::new(),
        },
        Value::Null => Vec::new(),
    }
}

/// Returns true if `text` is a selector, as opposed to a command that happens to contain `except`.
fn is_selector_syntax(text: &str) -> bool {
    match before_command(text).split_once(EXCEPT) {
        Some((group, _)) => {
            is_reserved(group.split(WITH).next().unwrap_or(group).trim()) || group == "balancer"
        }
        None => rule(text).is_some(),
    }
}

/// Returns true if `name` is valid and available for a selection, and reports an error otherwise.
fn is_free(name: &str, place: &Place, scope: &Scope, problems: &mut Problems) -> bool {
    let is_taken = scope
        .selections
        .iter()
        .any(|(other, first)| other == name && first.start < place.start);
    if is_taken || is_reserved(name) || scope.has_machine(name) {
        let fix = format!(
            "choose another name, or use `{name}` alone to target the machines that it already refers to"
        );
        problems
            .error(place, format!("the name {} is already taken", quoted(name)))
            .fix(fix);
        return false;
    }
    name::check_label(name, "a selection", place, problems)
}

fn decode_list(items: &[Node], scope: &Scope, problems: &mut Problems) -> Option<Vec<MachineName>> {
    let mut machines: Vec<MachineName> = Vec::new();
    for item in items {
        if problems.has_too_many_errors() {
            return None;
        }
        let name = item.scalar().unwrap_or_default();
        let Some(machine) = scope.find_machine(name) else {
            if is_reserved(name) || scope.has_selection(name) {
                let problem = format!("{} cannot be used in a list", quoted(name));
                problems
                    .error(&item.place, problem)
                    .fix("use it as the whole target, or list individual machine names");
            } else {
                scope.report_unknown(name, "", &item.place, problems);
            }
            continue;
        };
        if machines.contains(machine) {
            problems
                .error(&item.place, format!("{} is listed twice", quoted(name)))
                .fix("remove the duplicate");
        } else {
            machines.push(machine.clone());
        }
    }
    (machines.len() == items.len()).then_some(machines)
}

/// Decodes the other side of a partition.
pub fn decode_peers(node: &Node, scope: &Scope, problems: &mut Problems) -> Option<Peers> {
    match node.scalar() {
        Some("others") => return Some(Peers::Others),
        Some("other-masters") => return Some(Peers::OtherMasters),
        _ => {}
    }
    Some(match decode(node, scope, problems)? {
        StepTarget::Machines(machines) => Peers::Machines(machines),
        target => Peers::Selector(target),
    })
}

fn selector_examples() -> Vec<&'static str> {
    SelectorRule::KEYWORDS
        .iter()
        .map(|(_, rule)| example(*rule))
        .collect()
}

/// Returns an example of a selector that uses `rule`.
fn example(rule: SelectorRule) -> &'static str {
    match rule {
        SelectorRule::WorkerOf => "worker-of web",
        SelectorRule::NodeOf => "node-of app=db",
        SelectorRule::HolderOf => "holder-of my-lease",
        SelectorRule::Except => "masters except etcd-leader",
        _ => rule.as_str(),
    }
}

/// Returns the JSON Schema for a target.
pub fn schema() -> Json {
    let selectors = selector_examples().join("`, `");
    let description = format!(
        "A machine name, a group (`masters`, `workers`, `nodes`, `etcd`, `machines` or `balancer`), or a selector that is \
         resolved when the step runs (`{selectors}`). `{CHOSEN}` refers to the latest selection. To name a selection for \
         later steps, use `as`: `one-master as victim`"
    );
    schema_with(&description)
}

/// Returns the JSON Schema for the other side of a partition.
pub fn peers_schema() -> Json {
    schema_with(
        "`others` (all machines that are not in `on`), `other-masters`, or any target, such as `etcd-leader`",
    )
}

fn schema_with(description: &str) -> Json {
    json!({ "oneOf": [
        { "type": "string", "description": description },
        { "type": "array", "description": "List of machine names", "items": name::label_schema(), "minItems": 1, "uniqueItems": true },
    ] })
}
