//! Decodes checks from YAML by dispatching to the registry, and declares the `not` check.

use std::sync::LazyLock;
use std::time::Duration;

use quorate_syntax::table::{Field, Table, TableUnion};
use quorate_syntax::yaml::Node;
use quorate_syntax::{Problems, Scope, duration};

use super::key::{CheckYaml, Key};
use super::statement::Check;
use super::{KEYS, clients};

const WITHIN: Field = Field::required(
    "within: 2m",
    "How long to wait for the check to become true",
    duration::schema,
);

const FOR: Field = Field::required(
    "for: 30s",
    "How long the check must stay true",
    duration::schema,
);

/// The syntax of `expect`: a check with a timeout.
pub static EXPECT_SYNTAX: LazyLock<TableUnion> =
    LazyLock::new(|| build_syntax("expect: { nodes: ready, within: 2m }", KEYS, Some(WITHIN)));

/// The syntax of `hold`: a check with a duration.
pub static HOLD_SYNTAX: LazyLock<TableUnion> =
    LazyLock::new(|| build_syntax("hold: { api: reachable, for: 30s }", KEYS, Some(FOR)));

/// The syntax of a check in `always`.
pub static INVARIANT: LazyLock<TableUnion> =
    LazyLock::new(|| build_syntax("api: { outage-below: 1m }", KEYS, None));

/// The syntax inside `not`: any check except another `not`, which must be last in `KEYS`.
static NEGATED: LazyLock<TableUnion> =
    LazyLock::new(|| build_syntax("not: { nodes: ready }", &KEYS[..KEYS.len() - 1], None));

pub(super) static NOT: Key = Key {
    fields: &[Field::required(
        "not: { nodes: ready }",
        "Negates a check. An unknown result stays unknown",
        || NEGATED.schema(),
    )],
    doc: "",
    decode: |yaml, problems| {
        let check = yaml.read("not", problems, |node, problems| {
            decode(&NEGATED, node, yaml.scope, problems)
        })?;
        Some(!check)
    },
};

fn build_syntax(example: &'static str, keys: &[&Key], duration_field: Option<Field>) -> TableUnion {
    let tables = keys.iter().map(|key| Table {
        display_name: "a check",
        fields: [key.fields, duration_field.as_slice()].concat().leak(),
    });
    TableUnion {
        display_name: "a check",
        example,
        tables: tables.collect(),
    }
}

/// Decodes a check together with the duration under `duration_key` (`within` or `for`).
pub fn decode_timed(
    syntax: &TableUnion,
    duration_key: &'static str,
    node: &Node,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<(Check, Duration)> {
    let yaml = identify_check(syntax, node, scope, problems)?;
    let check = decode_identified(&yaml, problems);
    let duration = yaml.fields.read(duration_key, problems, duration::decode);
    Some((check?, duration?))
}

/// Decodes a check that has no duration.
pub(crate) fn decode(
    syntax: &TableUnion,
    node: &Node,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<Check> {
    let yaml = identify_check(syntax, node, scope, problems)?;
    decode_identified(&yaml, problems)
}

/// Finds the key that names the check, and validates the other keys.
fn identify_check<'a>(
    syntax: &TableUnion,
    node: &'a Node,
    scope: &'a Scope,
    problems: &mut Problems,
) -> Option<CheckYaml<'a>> {
    clients::check_nesting(node, problems)?;
    let (key, fields) = syntax.open(node, problems)?;
    Some(CheckYaml { key, scope, fields })
}

fn decode_identified(yaml: &CheckYaml<'_>, problems: &mut Problems) -> Option<Check> {
    let key = KEYS.iter().find(|key| key.fields[0].name == yaml.key)?;
    (key.decode)(yaml, problems)
}
