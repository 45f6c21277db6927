//! `restore`: the step that reverts all faults without a step of their own for that.

use quorate_model::Verb;
use serde_json::json;

use super::definition::FaultSpec;
use super::key::Key;
use crate::written;

pub(super) static KEY: Key = Key::machines(
    "restore: master2",
    "Revert all faults that no other step reverts",
    Verb::Restore,
    |verb| (*verb == Verb::Restore).then(|| FaultSpec::brief(KEY.name())),
);

impl written::Fault {
    /// Ends the faults on these machines, such as [`partition`](Self::partition) or
    /// [`fill_disk`](Self::fill_disk), the latest first. It does not start machines, services or
    /// units.
    ///
    /// YAML: `restore: master2`
    pub fn restore(on: impl Into<written::Target>) -> Self {
        Self(json!({ "restore": on.into() }))
    }
}

#[cfg(test)]
mod tests {
    use crate::written::Fault;
    use crate::written::tests::assert_documented;

    #[test]
    fn constructors_equal_their_yaml() {
        let values = [Fault::restore("master2")];
        assert_documented(include_str!("restore.rs"), &values);
    }
}
