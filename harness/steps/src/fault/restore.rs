//! `restore`: the step that ends any fault.

use quorate_model::FaultMode;
use quorate_syntax::{Field, text_schema};
use serde_json::{Value as Json, json};

use super::definition::FaultSpec;
use super::key::{Key, ON, Shape};
use crate::constructors;

pub(super) static KEY: Key = Key {
    field: Field::required(
        "restore: master2",
        "End all faults on these machines, the latest first",
        || KEY.short_schema(),
    ),
    doc: "\
        At least one of the machines must have a fault. If a fault has disappeared in the \
        meantime, the run is `error`. If one of your commands ends a fault, declare that with \
        [`repairs`](#run).\n\n\
        Two choices, such as `first` and `second`, may share a node. In that case, `restore: \
        first` leaves the pod faults of `second` active. If `first` has only pod faults itself, \
        all faults of `second` stay active. If no step has injected a fault into `first`, all \
        faults on its machines end. `repairs: first` covers the same faults as `restore: first`.",
    what: "`restore`",
    fields: &[
        ON,
        Field::optional(
            "only: pause",
            "End only this fault: the name of its step, of the stopped service, or of a custom fault",
            text_schema,
        ),
    ],
    value: Shape::Short("on", |given, _| Some(given.fault(Json::Null))),
    spec: |_| {
        Some(FaultSpec {
            mode: FaultMode::Revert,
            ..FaultSpec::default()
        })
    },
};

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
