//! Decodes a check of any kind from a scenario, and declares `not`.

use std::sync::LazyLock;
use std::time::Duration;

use quorate_syntax::table::{Field, Table, TableUnion};
use quorate_syntax::yaml::Node;
use quorate_syntax::{Problems, Scope, duration};

use super::key::{CheckYaml, Key};
use super::statement::Check;
use super::{KEYS, clients};

const WITHIN: Field = Field::required("within: 2m", "Time limit", duration::schema);

const FOR: Field = Field::required(
    "for: 30s",
    "How long the check must stay true",
    duration::schema,
);

/// Checks with a time limit, for `expect`.
pub static EXPECTED: LazyLock<TableUnion> =
    LazyLock::new(|| choice("expect: { nodes: ready, within: 2m }", KEYS, Some(WITHIN)));

/// Checks with a duration, for `hold`.
pub static HELD: LazyLock<TableUnion> =
    LazyLock::new(|| choice("hold: { api: reachable, for: 30s }", KEYS, Some(FOR)));

/// Checks without a time, for `always`.
pub static INVARIANT: LazyLock<TableUnion> =
    LazyLock::new(|| choice("api: { outage-below: 1m }", KEYS, None));

/// The checks that `not` can negate: all but itself.
static NEGATED: LazyLock<TableUnion> =
    LazyLock::new(|| choice("not: { nodes: ready }", &KEYS[..KEYS.len() - 1], None));

pub(super) static NOT: Key = Key {
    fields: &[Field::required(
        "not: { nodes: ready }",
        "Check that must not be true",
        || NEGATED.schema(),
    )],
    doc: "",
    decode: |given, problems| {
        let check = given.read("not", problems, |node, problems| {
            decode(&NEGATED, node, given.scope, problems)
        })?;
        Some(!check)
    },
};

fn choice(example: &'static str, keys: &[&Key], time: Option<Field>) -> TableUnion {
    let tables = keys.iter().map(|key| Table {
        what: "a check",
        fields: [key.fields, time.as_slice()].concat().leak(),
    });
    TableUnion {
        what: "a check",
        example,
        tables: tables.collect(),
    }
}

/// Reads a check and the time in which it must become true or for which it must stay true.
pub fn decode_timed(
    choice: &TableUnion,
    time: &'static str,
    node: &Node,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<(Check, Duration)> {
    let given = open(choice, node, scope, problems)?;
    let check = decode_given(&given, problems);
    let time = given.fields.read(time, problems, duration::decode);
    Some((check?, time?))
}

/// Reads a check without a time.
pub(crate) fn decode(
    choice: &TableUnion,
    node: &Node,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<Check> {
    let given = open(choice, node, scope, problems)?;
    decode_given(&given, problems)
}

fn open<'a>(
    choice: &TableUnion,
    node: &'a Node,
    scope: &'a Scope,
    problems: &mut Problems,
) -> Option<CheckYaml<'a>> {
    clients::check_nesting(node, problems)?;
    let (key, fields) = choice.open(node, problems)?;
    Some(CheckYaml { key, scope, fields })
}

fn decode_given(given: &CheckYaml<'_>, problems: &mut Problems) -> Option<Check> {
    let key = KEYS.iter().find(|key| key.fields[0].name == given.key)?;
    (key.decode)(given, problems)
}
