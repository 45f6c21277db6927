//! Targets: the machines that a step acts on.

use std::collections::BTreeMap;

use indexmap::IndexMap;
use quorate_model::source::Place;
use quorate_model::text::quoted;
use quorate_model::{
    App, Except, MachineName, Of, Part, Peers, Role, Roles, Service, Target, Workload,
};
use serde_json::{Value as Json, json};

use crate::{Node, Problems, Value, did_you_mean, listed, name, selector};

/// What steps can refer to. Parts of the topology that could not be read are missing; errors about
/// them were reported already.
#[derive(Debug, Clone, Default)]
pub struct Scope {
    /// The machines with their roles.
    pub machines: IndexMap<MachineName, Option<Role>>,
    /// Whether there are no other machines.
    pub complete: bool,
    /// Whether somebody else built the cluster.
    pub attached: bool,
    /// Whether each worker has its own balancer.
    pub balancers_on_workers: bool,
    /// HAProxy or nginx, if Quorate builds the cluster.
    pub balancer: Option<Service>,
    /// The workloads of the topology and the scenario together.
    pub workload: Option<Workload>,
    /// Whether the scenario runs commands, which can create more than the workload.
    pub runs: bool,
    /// The clients of each application, by its name.
    pub clients: BTreeMap<String, Vec<App>>,
    /// The names that steps give to choices with `as`.
    pub choices: Vec<(String, Place)>,
    /// The machines of choices that were made already, by their name. `None` is the latest one.
    /// Only Rust tests and the console read steps that late.
    pub chosen: BTreeMap<Option<String>, Vec<MachineName>>,
}

impl Scope {
    /// The number of etcd members, if all roles are known.
    pub fn members(&self) -> Option<usize> {
        self.knows_roles()
            .then(|| self.of(Service::Etcd.roles(self.roles())).len())
    }

    /// Whether all machines and their roles are known.
    pub fn knows_roles(&self) -> bool {
        self.complete && self.machines.values().all(Option::is_some)
    }

    /// Which machines run etcd and the balancers.
    pub fn roles(&self) -> Roles {
        let exists = |role| self.machines.values().any(|known| *known == Some(role));
        Roles::new(exists, self.balancers_on_workers)
    }

    /// The role of a machine, if it is known.
    pub fn role(&self, machine: &MachineName) -> Option<Role> {
        self.machines.get(machine).copied().flatten()
    }

    /// Whether a machine has this name.
    pub fn has_machine(&self, name: &str) -> bool {
        self.machines.keys().any(|machine| machine.as_str() == name)
    }

    /// The machines with one of these roles.
    pub fn of(&self, roles: &[Role]) -> Vec<MachineName> {
        let is_meant = |role: &Option<Role>| role.is_some_and(|role| roles.contains(&role));
        self.machines
            .iter()
            .filter(|(_, role)| is_meant(role))
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// The target for an earlier choice with this name, or for the latest one.
    fn choice(&self, name: Option<String>) -> Target {
        match self.chosen.get(&name) {
            Some(machines) => Target::Machines(machines.clone()),
            None => Target::Chosen(name),
        }
    }

    fn has_choice(&self, name: &str) -> bool {
        self.choices.iter().any(|(known, _)| known == name)
    }

    /// Whether the workload has an object of one of these kinds and this name, or may have it: it
    /// is only one of several things outside the `default` namespace.
    pub fn has_object(
        &self,
        kinds: &[&str],
        name: &str,
        place: &Place,
        problems: &mut Problems,
    ) -> bool {
        let is_known =
            |workload: &&Workload| !workload.has_unknown_objects() && !name.contains('/');
        let Some(workload) = self.workload.as_ref().filter(is_known) else {
            return true;
        };
        let known: Vec<String> = kinds.iter().flat_map(|kind| workload.names(kind)).collect();
        if known.iter().any(|known| known == name) {
            return true;
        }
        // The search for a similar name is slow.
        let similar = if problems.is_incomplete() {
            None
        } else {
            did_you_mean(name, known.iter().map(String::as_str))
        };
        let fix = similar.unwrap_or_else(|| {
            format!(
                "set `workload` to a manifest that has it, or write `NAMESPACE/{name}` if it is not in `default`"
            )
        });
        let problem = format!(
            "the workload has no {} {}",
            kinds.join(" or "),
            quoted(name)
        );
        if self.runs {
            problems.warning(place, problem)
        } else {
            problems.error(place, problem)
        }
        .fix(fix);
        self.runs
    }

    /// Reports a name that is no machine, unless there may be more machines. Never suggests another
    /// target: it could mean more machines. `or_else` names what else can be there.
    fn report_unknown(&self, name: &str, or_else: &str, place: &Place, problems: &mut Problems) {
        if self.complete {
            let machines = listed(self.machines.keys().map(MachineName::as_str));
            let problem = format!("unknown machine {}", quoted(name));
            problems
                .error(place, problem)
                .fix(format!("write one of {machines}{or_else}"));
        }
    }
}

/// The kinds of objects that `worker-of` can name.
const OWNERS: [&str; 3] = ["Deployment", "StatefulSet", "DaemonSet"];
/// The latest choice.
pub const CHOSEN: &str = "chosen";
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
        || Part::of(word).is_some()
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

fn decode_word(
    word: &str,
    place: &Place,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<Target> {
    let (choice, name) = with_name(word);
    if let Some(machines) = decode_group(word, place, scope, problems) {
        Some(Target::Machines(machines))
    } else if word == CHOSEN {
        Some(scope.choice(None))
    } else if scope.has_machine(word) {
        Some(Target::Machines(vec![MachineName(word.to_owned())]))
    } else if scope.has_choice(word) {
        Some(scope.choice(Some(word.to_owned())))
    } else if let Some((part, about)) = part(choice) {
        let of = match about {
            Some(about) => Some(decode_of(part, about, place, scope, problems)?),
            None => None,
        };
        if name.is_some_and(|name| !is_free(name, place, scope, problems)) {
            return None;
        }
        Some(match (of, name) {
            (Some(Of::Rest(rest)), None) => unnamed_rest(rest),
            (of, name) => Target::Part {
                part,
                of,
                name: name.map(str::to_owned),
            },
        })
    } else if let Some(part) = Part::of(choice) {
        problems
            .error(place, format!("`{part}` is incomplete"))
            .fix(format!("write for example `{}`", example(part)));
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
        let or_else = ", a group such as `masters`, or a choice such as `one-master`";
        scope.report_unknown(word, or_else, place, problems);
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
    // Unlike the other groups, this is also a common name for a machine.
    let is_balancer = word == "balancer" && !scope.has_machine(word);
    let machines = scope.of(if is_balancer {
        &[Role::Balancer]
    } else {
        group(word, scope.roles())?
    });
    if machines.is_empty() && scope.knows_roles() {
        let fix = match scope.attached {
            true => "use another target",
            false => "use another target, or a topology such as `stacked-3-workers`",
        };
        problems
            .error(place, format!("the cluster has no {word}"))
            .fix(fix);
    }
    Some(machines)
}

/// Reads what a choice is about.
fn decode_of(
    part: Part,
    about: &str,
    place: &Place,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<Of> {
    match part {
        Part::NodeOf => selector::parse(about, place, problems).map(Of::Pods),
        Part::HolderOf => {
            let lease = name::object(about);
            if lease.is_none() {
                let problem = format!("{} is not the name of a Lease", quoted(about));
                problems.error(place, problem).fix(name::OBJECT);
            }
            lease.map(Of::Lease)
        }
        Part::Except => decode_except(about, place, scope, problems).map(Of::Rest),
        _ => scope
            .has_object(&OWNERS, about, place, problems)
            .then(|| Of::Workload(about.to_owned())),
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
    let Some(machines) = machines.filter(|_| !without.contains(EXCEPT)) else {
        problems
            .error(
                place,
                "`except` needs a group before it, and one machine or choice after it",
            )
            .fix(format!("write for example `{}`", example(Part::Except)));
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
        Target::Part { .. } => Target::Part {
            part: Part::Except,
            of: Some(Of::Rest(rest)),
            name: None,
        },
    }
}

/// The kind of a choice and what it is about: `one-master`, or `worker-of` and `web`.
fn part(choice: &str) -> Option<(Part, Option<&str>)> {
    if choice.contains(EXCEPT) {
        return Some((Part::Except, Some(choice)));
    }
    let (part, about) = choice
        .split_once(' ')
        .map_or((choice, None), |(part, about)| (part, Some(about.trim())));
    let part = Part::of(part)?;
    let valid = match part {
        Part::Except => false,
        Part::NodeOf | Part::HolderOf => about.is_some(),
        Part::WorkerOf => about.is_some_and(|about| !about.contains(' ')),
        _ => about.is_none(),
    };
    valid.then_some((part, about))
}

/// Separates a choice from its name: `one-master as victim`.
fn with_name(choice: &str) -> (&str, Option<&str>) {
    choice
        .split_once(" as ")
        .map_or((choice, None), |(choice, name)| {
            (choice.trim(), Some(name.trim()))
        })
}

/// The names that steps give to choices.
pub fn choices(steps: &Node) -> Vec<(String, Place)> {
    match &steps.value {
        Value::Map(entries) => entries
            .iter()
            .flat_map(|entry| choices(&entry.value))
            .collect(),
        Value::List(items) => items.iter().flat_map(choices).collect(),
        Value::Scalar(text) => match with_name(text) {
            (choice, Some(name)) if is_choice(choice) => {
                vec![(name.to_owned(), steps.place.clone())]
            }
            _ => Vec::new(),
        },
        Value::Null => Vec::new(),
    }
}

/// The kind of choice that a target makes, if it makes one, and the name that it gives to it.
pub fn choice_in(text: &str) -> Option<(Part, Option<&str>)> {
    let (choice, name) = with_name(text);
    Some((part(choice)?.0, name))
}

/// Whether a text is a choice, and not a command that happens to have the word `except`.
fn is_choice(text: &str) -> bool {
    match text.split_once(EXCEPT) {
        Some((group, _)) => is_reserved(group.trim()) || group == "balancer",
        None => part(text).is_some(),
    }
}

/// Whether a choice can have this name.
fn is_free(name: &str, place: &Place, scope: &Scope, problems: &mut Problems) -> bool {
    let is_taken = scope
        .choices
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
            if is_reserved(name) || scope.has_choice(name) {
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

/// Reads the machines that a partition cuts others off from.
pub fn decode_peers(node: &Node, scope: &Scope, problems: &mut Problems) -> Option<Peers> {
    match node.scalar() {
        Some("others") => return Some(Peers::Others),
        Some("other-masters") => return Some(Peers::OtherMasters),
        _ => {}
    }
    Some(match decode(node, scope, problems)? {
        Target::Machines(machines) => Peers::Machines(machines),
        choice => Peers::Choice(choice),
    })
}

fn part_names() -> Vec<&'static str> {
    Part::WORDS.iter().map(|(_, part)| example(*part)).collect()
}

/// How a choice is written.
fn example(part: Part) -> &'static str {
    match part {
        Part::WorkerOf => "worker-of web",
        Part::NodeOf => "node-of app=db",
        Part::HolderOf => "holder-of my-lease",
        Part::Except => "masters except etcd-leader",
        _ => part.as_str(),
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
