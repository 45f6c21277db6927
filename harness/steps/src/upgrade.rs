//! `upgrade`: upgrades Kubernetes on some machines.

use std::marker::PhantomData;
use std::time::Duration;

use quorate_syntax::{Field, Node, Problems, Scope, Table, target, version};
use serde_json::{Value as Json, json};

use crate::constructors;
use crate::procedure::{FAILS_WITH, PARALLEL, Procedure, UpgradeStep, decode_common};

/// The time limit for one machine. kubeadm waits for five minutes before it rolls back, and is run
/// a second time.
const LIMIT: Duration = Duration::from_secs(15 * 60);

/// The keys of `upgrade`.
pub static UPGRADE: Table = Table {
    what: "`upgrade`",
    fields: &[
        Field::required(
            "on: master1",
            "Masters or workers to upgrade, one after the other",
            target::schema,
        ),
        Field::optional(
            "to: 1.34",
            "New version, the same in all steps. Default: `kubernetes.version` of the topology, or else Quorate's default",
            version::schema,
        ),
        PARALLEL,
        FAILS_WITH,
    ],
};

/// The schema of `upgrade`.
pub fn schema() -> Json {
    json!({ "anyOf": [target::schema(), UPGRADE.schema()] })
}

/// Reads a target, or a mapping with more.
pub fn decode(node: &Node, scope: &Scope, problems: &mut Problems) -> Option<Procedure> {
    let (on, to, common) = match node.entries() {
        None => (node, None, Procedure::default()),
        Some(_) => {
            let fields = UPGRADE.open(node, problems)?;
            let to = fields.read("to", problems, version::decode);
            (fields.get("on")?, to, decode_common(&fields, problems))
        }
    };
    let attempts = if common.fails_with.is_some() { 1 } else { 2 };
    let command = format!("set -- {attempts}\n{}", include_str!("upgrade.sh"));
    let on = Some(target::decode(on, scope, problems)?);
    Some(Procedure {
        command,
        on,
        within: LIMIT,
        upgrade: Some(Box::new(UpgradeStep { to })),
        ..common
    })
}

impl constructors::Procedure<constructors::kind::Upgrade> {
    /// Upgrades Kubernetes on masters or workers with kubeadm, one after the other. Upgrade the
    /// first master alone: it also changes the configuration of the whole cluster.
    ///
    /// YAML: `upgrade: { on: master1 }`
    pub fn upgrade(on: impl Into<constructors::Target>) -> Self {
        Self(json!({ "upgrade": { "on": on.into() } }), PhantomData)
    }

    /// Sets the new version of Kubernetes, such as `1.36`. It must be the same in all upgrades of a
    /// test.
    ///
    /// YAML: `upgrade: { on: master1, to: "1.34" }`
    pub fn to(self, version: impl Into<String>) -> Self {
        self.with("to", version.into())
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn constructors_equal_their_yaml() {
        use crate::constructors::Procedure;
        use crate::constructors::tests::assert_documented;

        let values = [
            Procedure::upgrade("master1"),
            Procedure::upgrade("master1").to("1.34"),
        ];
        assert_documented(include_str!("upgrade.rs"), &values);
    }
}
