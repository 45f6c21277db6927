//! What is particular to the clients of applications: the key `of`, and the times in which a
//! fault keeps one of them from writing.

use std::time::Duration;

use serde_json::json;

use crate::history::{History, Outage, between};
use crate::model::App;
use crate::process::slowness;
use crate::syntax::table::Field;
use crate::syntax::target::ClientsInScope;
use crate::syntax::{Node, Problems, Scope, did_you_mean, name, quoted, text};
use crate::written;

/// How long a node may need after a fault until its clients reach Services again.
const RECOVERY: Duration = Duration::from_secs(90);

pub(super) const OF: Field = Field::optional(
    "of: db",
    "Application in `clients` that the writes go to. Default: the API",
    name::label_schema,
);

/// Reads the name of an application that has clients.
pub(super) fn decode_of<'a>(
    node: &Node,
    scope: &'a Scope,
    problems: &mut Problems,
) -> Option<(String, &'a ClientsInScope)> {
    let name = text(node, problems)?;
    let Some(clients) = scope.clients.get(name) else {
        let fix = did_you_mean(name, scope.clients.keys().map(String::as_str))
            .unwrap_or_else(|| "add it to `clients`, or remove `of` for writes to the API".into());
        problems
            .error(
                &node.place,
                format!("there are no clients of {}", quoted(name)),
            )
            .fix(fix);
        return None;
    };
    Some((name.to_owned(), clients))
}

fn node(client: &App) -> &str {
    match client {
        App::Client(_, Some(node)) => node.as_str(),
        _ => "",
    }
}

/// Whether this is a client whose node is off or cut off now.
pub(super) fn is_cut_off(client: &App, history: &History) -> bool {
    history.is_cut_off(node(client))
}

/// Whether this is a client whose node is off now.
pub(super) fn is_off(client: &App, history: &History) -> bool {
    history
        .active_faults(node(client))
        .any(|it| it.verb.halts())
}

/// The times in which the node of a client was off or cut off, as (start, end). Each lasts until
/// the client has written again, or should have.
pub(super) fn absences(client: &App, history: &History) -> Vec<(f64, f64)> {
    let faults = history.faults.iter();
    let faults = faults.filter(|fault| fault.machine == node(client) && history.cuts_off(fault));
    let absences = faults.map(|fault| {
        let Some(restored) = fault.restored.or(fault.over) else {
            return (fault.begun, f64::INFINITY);
        };
        let due = restored + (RECOVERY * slowness()).as_secs_f64();
        let back = between(history.app(client), restored, due).find(|it| it.ok);
        (fault.begun, back.map_or(due, |it| it.done))
    });
    absences.collect()
}

/// The absences of a client, without the times in which all clients were absent. Otherwise a limit
/// on pauses could hold without anybody writing.
pub(super) fn excused(client: &App, history: &History) -> Vec<(f64, f64)> {
    let App::Client(application, _) = client else {
        return Vec::new();
    };
    let always = vec![(0.0, f64::INFINITY)];
    let all_absent = history
        .clients(application)
        .fold(always.clone(), |times, other| {
            without(times, &without(always.clone(), &absences(other, history)))
        });
    without(absences(client, history), &all_absent)
}

/// The parts of an outage that are outside of the excused times.
pub(super) fn unexcused(outage: Outage, excused: &[(f64, f64)]) -> Vec<Outage> {
    let parts = without(vec![(outage.start, outage.end)], excused).into_iter();
    parts
        .map(|(start, end)| Outage {
            start,
            end,
            ..outage
        })
        .collect()
}

/// The parts of some times that are in none of the others.
fn without(mut times: Vec<(f64, f64)>, others: &[(f64, f64)]) -> Vec<(f64, f64)> {
    for (from, to) in others {
        let split = |(start, end): (f64, f64)| [(start, end.min(*from)), (start.max(*to), end)];
        times = times.into_iter().flat_map(split).collect();
        times.retain(|(start, end)| start < end);
    }
    times
}

impl written::Check {
    /// Makes a check of writes, such as [`Self::writes_acknowledged`], one of the writes to an
    /// application that has clients.
    ///
    /// YAML: `{ writes: acknowledged, of: db }`
    pub fn of(self, application: &str) -> Self {
        Self(written::merged(self.0, json!({ "of": application })))
    }
}

impl written::Invariant {
    /// Makes [`Self::no_write_lost`] or [`Self::write_pause_below`] a limit on the writes to an
    /// application that has clients.
    ///
    /// YAML: `writes: { of: db, none-lost: true }`
    pub fn of(self, application: &str) -> Self {
        Self(written::with_parameter(self.0, "of", application))
    }

    /// The application has stored no write that it has refused.
    ///
    /// YAML: `writes: { of: db, refused-absent: true }`
    pub fn refused_writes_absent(application: &str) -> Self {
        Self(json!({ "writes": { "refused-absent": true } })).of(application)
    }
}

#[cfg(test)]
mod tests {
    use crate::scenario::written_tests::{Written, assert_documented};
    use crate::written::{Check, Invariant};

    #[test]
    fn constructors_equal_their_yaml() {
        #[derive(serde::Serialize)]
        #[serde(untagged)]
        enum Either {
            Check(Check),
            Invariant(Invariant),
        }

        impl Written for Either {
            fn in_scenario(&self) -> (&'static str, serde_json::Value) {
                match self {
                    Self::Check(check) => check.in_scenario(),
                    Self::Invariant(invariant) => invariant.in_scenario(),
                }
            }
        }

        let values = [
            Either::Check(Check::writes_acknowledged().of("db")),
            Either::Invariant(Invariant::no_write_lost().of("db")),
            Either::Invariant(Invariant::refused_writes_absent("db")),
        ];
        assert_documented(include_str!("clients.rs"), &values);
    }
}
