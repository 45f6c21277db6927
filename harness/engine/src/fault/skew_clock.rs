//! `skew-clock`: the machine's clock is wrong. It needs a machine with its own clock.

use jiff::SignedDuration;
use serde_json::json;

use super::key::{Key, ON, Value};
use super::{Facts, Script, Verb, args};
use crate::machine::capability::Capability;
use crate::syntax::duration::{self, format_duration};
use crate::syntax::table::Field;

pub(super) static KEY: Key = Key {
    field: Field::required(
        "skew-clock: { on: master2, by: 5m }",
        "Set the clock forward or back",
        || KEY.schema(),
    ),
    what: "`skew-clock`",
    fields: &[
        ON,
        Field::required(
            "by: 5m",
            "How far to set the clock forward; a negative duration sets it back",
            || json!({ "type": "string", "examples": ["5m", "-5m"] }),
        ),
    ],
    value: Value::Mapping(|given, problems| {
        Some(Verb::SkewClock {
            by: given.fields.read("by", problems, duration::decode_signed)?,
        })
    }),
};

pub(super) fn facts(by: SignedDuration) -> Facts {
    let sign = if by.is_negative() { "-" } else { "" };
    Facts {
        details: format!(" by {sign}{}", format_duration(by.unsigned_abs())),
        requires: Some(Capability::OwnClock),
        script: Some(Box::new(move |_, _| Script {
            text: include_str!("clock.sh"),
            inject: args(&[&"skew", &by.as_millis()]),
            undo: args(&[&"right"]),
        })),
        ..Facts::on_machine(
            &KEY,
            "sets the clock and stops the service that corrects it",
        )
    }
}

use crate::written;
use std::time::Duration;

impl written::Fault {
    /// Sets the clock of machines forward by 1 ms to 24 h. This needs virtual machines.
    /// [`restore`](Self::restore) reverts it.
    ///
    /// YAML: `skew-clock: { on: master2, by: 5m }`
    pub fn skew_clock_forward(on: impl Into<written::Target>, by: Duration) -> Self {
        Self(json!({ "skew-clock": { "on": on.into(), "by": format_duration(by) } }))
    }

    /// Sets the clock of machines back by 1 ms to 24 h. This needs virtual machines.
    /// [`restore`](Self::restore) reverts it.
    ///
    /// YAML: `skew-clock: { on: master2, by: -5m }`
    pub fn skew_clock_back(on: impl Into<written::Target>, by: Duration) -> Self {
        let by = format!("-{}", format_duration(by));
        Self(json!({ "skew-clock": { "on": on.into(), "by": by } }))
    }
}
