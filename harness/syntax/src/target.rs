//! Targets: the machines that a step acts on.

use std::collections::BTreeSet;

use quorate_model::source::Place;
use quorate_model::text::quoted;
use quorate_model::{
    Except, MachineName, Peers, Role, Roles, SelectorArgument, SelectorRule, Service, Target,
};
use serde_json::{Value as Json, json};

use crate::command::CommandLocation;
use crate::scope::Scope;
use crate::{Node, Problems, Value, command, listed, name, selector};

/// The kinds of objects that `worker-of` can name.
const OWNERS: [&str; 3] = ["Deployment", "StatefulSet", "DaemonSet"];
/// The latest choice.
pub const CHOSEN: &str = "chosen";
const WITH: &str = " with ";
const EXCEPT: &str = " except ";

/// The usual names of the groups.
pub const GROUPS: [&str; 5] = ["masters", "workers", "nodes", "etcd", "machines"];

/// The roles of the machines in a group.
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

/// Whether a word has a meaning as a target, so that neither a machine nor a choice can have it as
/// its name.
pub fn is_reserved(word: &str) -> bool {
    matches!(word, CHOSEN | "others" | "other-masters")
        || group(word, Roles::new(|_| true, false)).is_some()
        || SelectorRule::of(word).is_some()
}

/// Reads a target.
pub fn decode(node: &Node, scope: &Scope, problems: &mut Problems) -> Option<Target> {
    match &node.value {
        Value::Scalar(word) => decode_word(word, &node.place, scope, problems),
        Value::List(items) if !items.is_empty() => {
            decode_list(items, scope, problems).map(Target::Machines)
        }
        _ => {
            let fix = "write a machine or a group, such as `master2` or `masters`";
            node.expected("a machine or a group", problems).fix(fix);
            None
        }
    }
}

/// The choice that a word refers to, if it is `chosen` or a name from `as`.
pub fn earlier_selection(word: &str, scope: &Scope) -> Option<Target> {
    match word {
        CHOSEN => Some(Target::Chosen(None)),
        name if scope.has_selection(name) => Some(Target::Chosen(Some(name.to_owned()))),
        _ => None,
    }
}

fn decode_word(
    word: &str,
    place: &Place,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<Target> {
    let (choice, name) = with_name(word);
    if let Some(machines) = decode_group(word, place, scope, problems) {
        Some(Target::Machines(machines))
    } else if scope.has_machine(word) {
        Some(Target::Machines(vec![MachineName(word.to_owned())]))
    } else if let Some(Target::Chosen(name)) = earlier_selection(word, scope) {
        Some(scope.selection(name))
    } else if let Some((rule, about)) = rule(choice) {
        let of = match about {
            Some(about) => Some(decode_of(rule, about, place, scope, problems)?),
            None => None,
        };
        if name.is_some_and(|name| !is_free(name, place, scope, problems)) {
            return None;
        }
        Some(match (of, name) {
            (Some(SelectorArgument::Rest(rest)), None) => unnamed_rest(rest),
            (of, name) => Target::Selector {
                rule,
                of,
                name: name.map(str::to_owned),
            },
        })
    } else if let Some(rule) = SelectorRule::of(choice) {
        problems
            .error(place, format!("`{rule}` is incomplete"))
            .fix(format!("write for example `{}`", example(rule)));
        None
    } else if name.is_some() {
        let problem = format!(
            "{} is not a choice, so it cannot have a name",
            quoted(choice)
        );
        problems
            .error(place, problem)
            .fix(format!("choices are {}", listed(part_names())));
        None
    } else {
        let or_else = if word.split(' ').next().is_some_and(|it| it.contains('=')) {
            format!(
                ", `node-of {word}` for the nodes of pods, or `nodes with {word}`; some faults also take `{{ pods: {word} }}`"
            )
        } else {
            ", a group such as `masters`, or a choice such as `one-master`".to_owned()
        };
        scope.report_unknown(word, &or_else, place, problems);
        None
    }
}

/// The machines of a group, if the word is the name of one.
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
    // Unlike the other groups, this is also a common name for a machine.
    let is_balancer = word == "balancer" && !scope.has_machine(word);
    let machines = scope.of(if is_balancer {
        &[Role::Balancer]
    } else {
        group(word, scope.roles())?
    });
    if machines.is_empty() && scope.knows_roles() {
        let fix = match scope.is_existing_cluster {
            true => "use another target",
            false => "use another target, or a topology such as `stacked-3-workers`",
        };
        problems
            .error(place, format!("the cluster has no {word}"))
            .fix(fix);
    }
    Some(machines)
}

/// Those of some machines that have all of these labels.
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
            .all(|label| labels_of(machine).any(|it| it == label.trim()))
    });
    if machines.is_empty() && !all.is_empty() && scope.complete {
        let known = BTreeSet::from_iter(all.iter().flat_map(labels_of).map(String::as_str));
        let fix = if known.is_empty() {
            "add `labels: { KEY: VALUE }` to some of them under `machines`".to_owned()
        } else {
            format!("write one of their labels: {}", listed(known))
        };
        problems
            .error(
                place,
                format!("none of these machines has {}", quoted(labels)),
            )
            .fix(fix);
    }
    machines
}

/// Reads what a choice is about.
fn decode_of(
    rule: SelectorRule,
    about: &str,
    place: &Place,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<SelectorArgument> {
    match rule {
        SelectorRule::NodeOf => {
            match about.strip_prefix("$(").and_then(|it| it.strip_suffix(')')) {
                Some(text) => {
                    let node = Node {
                        place: place.clone(),
                        value: Value::Scalar(text.to_owned()),
                    };
                    command::decode(&node, CommandLocation::OnHost, problems)
                        .map(SelectorArgument::Command)
                }
                None => selector::parse(about, place, scope, problems).map(SelectorArgument::Pods),
            }
        }
        SelectorRule::HolderOf => {
            let lease = name::object(about);
            if lease.is_none() {
                let problem = format!("{} is not the name of a Lease", quoted(about));
                problems.error(place, problem).fix(name::OBJECT);
            }
            lease.map(SelectorArgument::Lease)
        }
        SelectorRule::Except => {
            decode_except(about, place, scope, problems).map(SelectorArgument::Rest)
        }
        _ => {
            let workload = name::object(about).unwrap_or_else(|| about.to_owned());
            let exists = scope.has_object(&OWNERS, &workload, place, problems);
            exists.then_some(SelectorArgument::Workload(workload))
        }
    }
}

/// Reads `GROUP except TARGET`.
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
                "`except` needs a group before it, and one machine or choice after it",
            )
            .fix(format!(
                "write for example `{}`",
                example(SelectorRule::Except)
            ));
        return None;
    };
    let without = decode_word(without.trim(), place, scope, problems)?;
    let mut rest = Except {
        group: group.to_owned(),
        machines,
        without: Box::new(without),
    };
    if let Target::Machines(without) = &*rest.without {
        rest.machines.retain(|machine| !without.contains(machine));
        if rest.machines.is_empty() && scope.knows_roles() {
            problems
                .error(place, format!("{} leaves no machine", quoted(text)))
                .fix("use a larger group, such as `nodes`");
            return None;
        }
    }
    Some(rest)
}

/// Without a name, the rest of a group is a new choice only if what it leaves out is one.
fn unnamed_rest(rest: Except) -> Target {
    match *rest.without {
        Target::Machines(_) => Target::Machines(rest.machines),
        Target::Chosen(_) | Target::Except(_) => Target::Except(rest),
        Target::Selector { .. } => Target::Selector {
            rule: SelectorRule::Except,
            of: Some(SelectorArgument::Rest(rest)),
            name: None,
        },
    }
}

/// The kind of a choice and what it is about: `one-master`, or `worker-of` and `web`.
fn rule(choice: &str) -> Option<(SelectorRule, Option<&str>)> {
    if before_command(choice).contains(EXCEPT) {
        return Some((SelectorRule::Except, Some(choice)));
    }
    let (rule, about) = choice
        .split_once(' ')
        .map_or((choice, None), |(rule, about)| (rule, Some(about.trim())));
    let rule = SelectorRule::of(rule)?;
    let valid = match rule {
        SelectorRule::Except => false,
        SelectorRule::NodeOf | SelectorRule::HolderOf => about.is_some(),
        SelectorRule::WorkerOf => about.is_some_and(|about| !about.contains(' ')),
        _ => about.is_none(),
    };
    valid.then_some((rule, about))
}

/// A target without the command of `node-of`, which can have any words.
fn before_command(text: &str) -> &str {
    text.split("$(").next().unwrap_or(text)
}

/// Separates a choice from its name: `one-master as victim`.
fn with_name(choice: &str) -> (&str, Option<&str>) {
    choice
        .rsplit_once(" as ")
        .filter(|(_, name)| !name.contains(')'))
        .map_or((choice, None), |(choice, name)| {
            (choice.trim(), Some(name.trim()))
        })
}

/// The names that steps give to choices.
pub fn selections(steps: &Node) -> Vec<(String, Place)> {
    match &steps.value {
        Value::Map(entries) => entries
            .iter()
            .flat_map(|entry| selections(&entry.value))
            .collect(),
        Value::List(items) => items.iter().flat_map(selections).collect(),
        Value::Scalar(text) => match with_name(text) {
            (choice, Some(name)) if is_selector_syntax(choice) => {
                vec![(name.to_owned(), steps.place.clone())]
            }
            _ => Vec::new(),
        },
        Value::Null => Vec::new(),
    }
}

/// Whether a text is a choice, and not a command that happens to have the word `except`.
fn is_selector_syntax(text: &str) -> bool {
    match before_command(text).split_once(EXCEPT) {
        Some((group, _)) => {
            is_reserved(group.split(WITH).next().unwrap_or(group).trim()) || group == "balancer"
        }
        None => rule(text).is_some(),
    }
}

/// Whether a choice can have this name.
fn is_free(name: &str, place: &Place, scope: &Scope, problems: &mut Problems) -> bool {
    let is_taken = scope
        .selections
        .iter()
        .any(|(other, first)| other == name && first.start < place.start);
    if is_taken || is_reserved(name) || scope.has_machine(name) {
        let fix = format!(
            "choose another name, or write only `{name}` for the machines that already have it"
        );
        problems
            .error(place, format!("the name {} is already taken", quoted(name)))
            .fix(fix);
        return false;
    }
    name::check_label(name, "a choice", place, problems)
}

fn decode_list(items: &[Node], scope: &Scope, problems: &mut Problems) -> Option<Vec<MachineName>> {
    let mut machines: Vec<MachineName> = Vec::new();
    for item in items {
        if problems.has_too_many_errors() {
            return None;
        }
        let name = item.scalar().unwrap_or_default();
        if !scope.has_machine(name) {
            if is_reserved(name) || scope.has_selection(name) {
                let problem = format!("{} cannot be in a list", quoted(name));
                problems
                    .error(&item.place, problem)
                    .fix("write it without a list, or list the machines");
            } else {
                scope.report_unknown(name, "", &item.place, problems);
            }
        } else if machines.iter().any(|machine| machine.as_str() == name) {
            problems
                .error(&item.place, format!("{} is listed twice", quoted(name)))
                .fix("remove one of the two");
        } else {
            machines.push(MachineName(name.to_owned()));
        }
    }
    (machines.len() == items.len()).then_some(machines)
}

/// Reads the other side of a partition.
pub fn decode_peers(node: &Node, scope: &Scope, problems: &mut Problems) -> Option<Peers> {
    match node.scalar() {
        Some("others") => return Some(Peers::Others),
        Some("other-masters") => return Some(Peers::OtherMasters),
        _ => {}
    }
    Some(match decode(node, scope, problems)? {
        Target::Machines(machines) => Peers::Machines(machines),
        choice => Peers::Selector(choice),
    })
}

fn part_names() -> Vec<&'static str> {
    SelectorRule::KEYWORDS
        .iter()
        .map(|(_, rule)| example(*rule))
        .collect()
}

/// How a choice is written.
fn example(rule: SelectorRule) -> &'static str {
    match rule {
        SelectorRule::WorkerOf => "worker-of web",
        SelectorRule::NodeOf => "node-of app=db",
        SelectorRule::HolderOf => "holder-of my-lease",
        SelectorRule::Except => "masters except etcd-leader",
        _ => rule.as_str(),
    }
}

/// The schema of a target.
pub fn schema() -> Json {
    let parts = part_names().join("`, `");
    let words = format!(
        "A machine; a group: `masters`, `workers`, `nodes`, `etcd`, `machines` or `balancer`; a choice that is made when the \
         step runs: `{parts}`; or `{CHOSEN}`, the latest choice. `one-master as victim` names a choice for later steps"
    );
    schema_with(&words)
}

/// The schema of the other side of a partition.
pub fn peers_schema() -> Json {
    schema_with(
        "`others`: all machines that are not in `on`; `other-masters`; or a target, such as `etcd-leader`",
    )
}

fn schema_with(words: &str) -> Json {
    json!({ "oneOf": [
        { "type": "string", "description": words },
        { "type": "array", "description": "Machines", "items": name::label_schema(), "minItems": 1, "uniqueItems": true },
    ] })
}
