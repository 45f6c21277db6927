//! How checks are written in a scenario: what their modules have in common.

use std::sync::LazyLock;
use std::time::Duration;

use super::{Check, KEYS};
use crate::model::{MachineName, Role, Target};
use crate::syntax::problem::{Problems, quoted};
use crate::syntax::table::{Choice, Field, Fields, Table, Words};
use crate::syntax::target::{self, Scope};
use crate::syntax::yaml::Node;
use crate::syntax::{duration, name};

/// How a check is written: its keys, beginning with the one that names it, and the function that
/// reads them.
pub(crate) struct Key {
    pub(super) fields: &'static [Field],
    pub(super) decode: fn(&Given<'_>, &mut Problems) -> Option<Check>,
}

/// The mapping of a check.
pub(super) struct Given<'a> {
    /// The key that names the check.
    pub(super) key: &'static str,
    pub(super) scope: &'a Scope,
    fields: Fields<'a>,
    /// The key for the time of the check. It replaces one of the same name.
    time: Option<&'static str>,
}

const WITHIN: Field = Field::required("within: 2m", "Time limit", duration::schema);
const FOR: Field = Field::required(
    "for: 30s",
    "How long the check must stay true",
    duration::schema,
);

pub(super) const MASTERS: &[Role] = &[Role::Master];
/// The roles of nodes.
pub(super) const NODES: &[Role] = &[Role::Master, Role::Worker];

/// Checks with a time limit, for `expect`.
pub(crate) static EXPECTED: LazyLock<Choice> =
    LazyLock::new(|| choice("expect: { nodes: ready, within: 2m }", &KEYS, Some(WITHIN)));
/// Checks with a duration, for `hold`.
pub(crate) static HELD: LazyLock<Choice> =
    LazyLock::new(|| choice("hold: { api: reachable, for: 30s }", &KEYS, Some(FOR)));
/// Checks without a time, for `always`.
pub(crate) static INVARIANT: LazyLock<Choice> =
    LazyLock::new(|| choice("api: { outage-below: 15s }", &KEYS, None));
/// The checks that `not` can negate: all but itself.
static NEGATED: LazyLock<Choice> =
    LazyLock::new(|| choice("not: { nodes: ready }", &KEYS[..KEYS.len() - 1], None));

pub(super) static NOT: Key = Key {
    fields: &[Field::required(
        "not: { nodes: ready }",
        "Check that must not be true",
        || NEGATED.schema(),
    )],
    decode: |given, problems| {
        let check = given.read("not", problems, |node, problems| {
            decode(&NEGATED, node, given.scope, problems)
        })?;
        Some(Check::Not(Box::new(check)))
    },
};

fn choice(example: &'static str, keys: &[&Key], time: Option<Field>) -> Choice {
    let table = |key: &&Key| {
        let own = key
            .fields
            .iter()
            .filter(|field| time.is_none_or(|time| time.name != field.name));
        Table {
            what: "a check",
            fields: own.copied().chain(time).collect::<Vec<_>>().leak(),
        }
    };
    Choice {
        what: "a check",
        example,
        tables: keys.iter().map(table).collect(),
    }
}

/// Reads a check and the time in which it must become true or for which it must stay true.
pub(crate) fn decode_timed(
    choice: &Choice,
    time: &'static str,
    node: &Node,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<(Check, Duration)> {
    let (key, fields) = choice.open(node, problems)?;
    let given = Given {
        key,
        scope,
        fields,
        time: Some(time),
    };
    let check = given.decode(problems);
    let time = given.fields.read(time, problems, duration::decode);
    Some((check?, time?))
}

/// Reads a check without a time.
pub(crate) fn decode(
    choice: &Choice,
    node: &Node,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<Check> {
    let (key, fields) = choice.open(node, problems)?;
    Given {
        key,
        scope,
        fields,
        time: None,
    }
    .decode(problems)
}

impl<'a> Given<'a> {
    fn decode(&self, problems: &mut Problems) -> Option<Check> {
        let key = KEYS.iter().find(|key| key.fields[0].name == self.key)?;
        (key.decode)(self, problems)
    }

    /// The value of a key, unless the key for the time replaces it.
    pub(super) fn get(&self, key: &'static str) -> Option<&'a Node> {
        self.fields.get(key).filter(|_| self.time != Some(key))
    }

    /// The decoded value of a key, if it is there and valid.
    pub(super) fn read<T>(
        &self,
        key: &'static str,
        problems: &mut Problems,
        decode: impl FnOnce(&'a Node, &mut Problems) -> Option<T>,
    ) -> Option<T> {
        decode(self.get(key)?, problems)
    }

    /// What the word after a key stands for.
    pub(super) fn word<T: Clone + 'static>(
        &self,
        key: &'static str,
        words: &Words<T>,
        problems: &mut Problems,
    ) -> Option<T> {
        self.read(key, problems, |node, problems| words.decode(node, problems))
    }

    /// The name of an object in the workload.
    pub(super) fn object(
        &self,
        key: &'static str,
        kind: &str,
        problems: &mut Problems,
    ) -> Option<String> {
        let node = self.get(key)?;
        let name = name::decode_object(node, kind, problems)?;
        self.scope
            .has_object(&[kind], &name, &node.place, problems)
            .then_some(name)
    }

    /// The machines that a check is about. All of them must have one of the roles.
    pub(super) fn machines(
        &self,
        key: &'static str,
        roles: &[Role],
        problems: &mut Problems,
    ) -> Option<Target> {
        let node = self.get(key)?;
        let target = target::decode(node, self.scope, problems)?;
        let allowed = if roles.contains(&Role::Worker) {
            "a master or a worker"
        } else {
            "a master"
        };
        let problem = match &target {
            Target::Chosen(_) => return Some(target),
            Target::Part { .. } => "a check cannot choose machines".to_owned(),
            Target::Machines(machines) => {
                let is_wrong = |machine: &&MachineName| {
                    self.scope
                        .role(machine)
                        .is_some_and(|role| !roles.contains(&role))
                };
                let Some(machine) = machines.iter().find(is_wrong) else {
                    return Some(target);
                };
                format!("{} is not {allowed}", quoted(machine.as_str()))
            }
        };
        problems.error(&node.place, problem).fix(format!(
            "name {allowed}, or write `chosen` for the latest choice"
        ));
        None
    }
}
