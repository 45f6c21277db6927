//! `restore`: the step that ends any fault.

use quorate_model::FaultAction;
use quorate_syntax::{Field, text_schema};
use serde_json::json;

use super::definition::FaultSpec;
use super::key::{Key, ON, Shape};
use crate::constructors;

pub(super) static KEY: Key = Key {
    field: Field::required(
        "restore: master2",
        "End all faults on these machines, the latest first",
        || KEY.short_schema(),
    ),
    what: "`restore`",
    fields: &[
        ON,
        Field::optional(
            "only: pause",
            "End only this fault: the name of its step, of the stopped service, or of a custom fault",
            text_schema,
        ),
    ],
    value: Shape::Short("on", |_, _| Some(FaultAction::Restore)),
    spec: |verb| (*verb == FaultAction::Restore).then(spec),
};

/// The spec of a verb that is a part of `restore`.
pub(super) fn spec() -> FaultSpec {
    FaultSpec::brief(KEY.name())
}

impl constructors::Fault {
    /// Ends all faults on these machines, the latest first.
    ///
    /// YAML: `restore: master2`
    pub fn restore(on: impl Into<constructors::Target>) -> Self {
        Self(json!({ "restore": on.into() }))
    }

    /// Ends one fault on these machines. `fault` is the name of its step, of the stopped service,
    /// or of a custom fault.
    ///
    /// YAML: `restore: { on: master2, only: pause }`
    pub fn restore_only(on: impl Into<constructors::Target>, fault: &str) -> Self {
        Self(json!({ "restore": { "on": on.into(), "only": fault } }))
    }
}

#[cfg(test)]
mod tests {
    use crate::constructors::Fault;
    use crate::constructors::tests::assert_documented;

    #[test]
    fn constructors_equal_their_yaml() {
        let values = [
            Fault::restore("master2"),
            Fault::restore_only("master2", "pause"),
        ];
        assert_documented(include_str!("restore.rs"), &values);
    }
}
