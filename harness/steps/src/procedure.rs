//! `run`: a procedure of the user's, such as a script that replaces a machine.

use std::marker::PhantomData;
use std::time::Duration;

use quorate_model::text::format_duration;
use quorate_model::{KubernetesVersion, Target};
use quorate_syntax::command::{CommandLocation, HOST};
use quorate_syntax::table::Fields;
use quorate_syntax::{
    Field, Keywords, Node, Problems, Scope, Table, boolean, boolean_schema, command, duration,
    target, text, text_schema,
};
use serde_json::json;

use crate::constructors;
use crate::constructors::kind;

/// The time limit of a step without `within`.
const DEFAULT_LIMIT: Duration = Duration::from_secs(600);

/// A command of the user's that runs while the cluster is observed.
#[derive(Debug, Clone, Default)]
pub struct Procedure {
    /// The command, for a shell.
    pub command: String,
    /// The machines that it runs on, or `None` for this host.
    pub on: Option<Target>,
    /// Whether it runs on all of them at the same time.
    pub parallel: bool,
    /// The text of the error that it must end with.
    pub fails_with: Option<String>,
    /// The time limit.
    pub within: Duration,
    /// The machines that have no fault any more once it has succeeded.
    pub repairs: Option<Target>,
    /// The earlier choice that `repairs` names. It is kept separately, because the console and the Rust
    /// API replace `repairs` with machines.
    pub repairs_selection: Option<Target>,
    /// What it does with a snapshot of etcd.
    pub snapshot: Option<Snapshot>,
    /// Whether it is a step of `finally`.
    pub cleans_up: bool,
    /// Present if this is the step `upgrade`, whose command is Quorate's own.
    pub upgrade: Option<Box<UpgradeStep>>,
}

/// What only the step `upgrade` has.
#[derive(Debug, Clone)]
pub struct UpgradeStep {
    /// The new version, if the step names it.
    pub to: Option<KubernetesVersion>,
}

/// What has happened to a snapshot of etcd once a command has succeeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Snapshot {
    /// It was saved.
    Saved,
    /// The latest saved one was restored.
    Restored,
}

static SNAPSHOTS: Keywords<Snapshot> = Keywords {
    what: "`saved` or `restored`",
    keywords: &[("saved", Snapshot::Saved), ("restored", Snapshot::Restored)],
};

impl Procedure {
    /// The first line of the command after `#!` and `set`. If that is a comment, its text.
    pub fn title(&self) -> &str {
        command::title(&self.command)
    }
}

/// The keys of `run`.
pub static PROCEDURE: Table = Table {
    what: "`run`",
    fields: &[
        Field::required(
            "command: ./replace-master.sh",
            "Commands for `bash -euo pipefail`. On `host`, it runs in the directory of this file. `./NAME` is a file in that directory, also for commands on machines",
            text_schema,
        ),
        Field::optional("within: 2m", "Time limit. Default: 10m", duration::schema),
        Field::optional(
            "on: master1",
            "Machines to run it on as root, one after the other. Default: `host`, the one that Quorate runs on",
            || json!({ "anyOf": [{ "const": HOST }, target::schema()] }),
        ),
        Field::optional(
            "repairs: master2",
            "Machines whose faults the command ends. The step fails if one is still active afterwards",
            target::schema,
        ),
        Field::optional(
            "snapshot: restored",
            "`saved`: the command saves a snapshot of etcd. `restored`: it restores the latest one, so writes to the API from between the two must be gone",
            || SNAPSHOTS.schema(),
        ),
        PARALLEL,
        FAILS_WITH,
    ],
};

pub(super) const PARALLEL: Field = Field::optional(
    "parallel: true",
    "Begin on all machines at the same time. Default: false",
    boolean_schema,
);
pub(super) const FAILS_WITH: Field = Field::optional(
    "fails-with: no space left",
    "Expect an error with this text in the last lines of the output, and go on with the next step",
    text_schema,
);

/// Reads the value of `run`: a mapping, or only the command.
pub fn decode(node: &Node, scope: &Scope, problems: &mut Problems) -> Option<Procedure> {
    let node = node.or_value_of("command");
    let fields = PROCEDURE.open(&node, problems)?;
    let within = fields.read("within", problems, duration::decode);
    let machines = fields.get("on").filter(|node| node.scalar() != Some(HOST));
    let on = machines.and_then(|node| target::decode(node, scope, problems));
    let runs = machines.map_or(CommandLocation::OnHost, |_| CommandLocation::OnMachines);
    let command = fields.read("command", problems, |node, problems| {
        command::decode(node, runs, problems)
    });
    let repairs = fields.read("repairs", problems, |n, p| target::decode(n, scope, p));
    let repairs_selection = fields
        .get("repairs")
        .and_then(|node| target::earlier_selection(node.scalar()?, scope));
    let snapshot = fields.read("snapshot", problems, |n, p| SNAPSHOTS.decode(n, p));
    let common = decode_common(&fields, problems);
    Some(Procedure {
        command: command?,
        on,
        within: within.unwrap_or(DEFAULT_LIMIT),
        repairs,
        repairs_selection,
        snapshot,
        ..common
    })
}

/// Reads the keys that `run` and `upgrade` have in common.
pub(super) fn decode_common(fields: &Fields<'_>, problems: &mut Problems) -> Procedure {
    Procedure {
        parallel: fields
            .read("parallel", problems, boolean)
            .unwrap_or_default(),
        fails_with: fields.read("fails-with", problems, |n, p| text(n, p).map(str::to_owned)),
        ..Procedure::default()
    }
}

impl constructors::Procedure<kind::Command> {
    /// Runs Bash commands on this host, and fails if they fail. They stop at the first error, and
    /// have ten minutes unless you set [`within`](Self::within). `KUBECONFIG` gives them access to
    /// the cluster.
    ///
    /// YAML: `run: { command: make }`
    pub fn command(command: impl Into<String>) -> Self {
        Self(json!({ "run": { "command": command.into() } }), PhantomData)
    }

    /// Sets the time limit, from 1 ms to 24 h.
    ///
    /// YAML: `run: { command: make, within: 2m }`
    pub fn within(self, limit: Duration) -> Self {
        self.with("within", format_duration(limit))
    }

    /// Runs it as root on these machines, one after the other.
    ///
    /// YAML: `run: { command: make, on: master1 }`
    pub fn on(self, machines: impl Into<constructors::Target>) -> Self {
        self.with("on", machines.into())
    }

    /// Says that the command ends the faults on these machines. It fails if one is still active
    /// afterwards.
    ///
    /// YAML: `run: { command: make, repairs: master2 }`
    pub fn repairs(self, machines: impl Into<constructors::Target>) -> Self {
        self.with_only("repairs", machines.into())
    }

    /// Says that the command saves a snapshot of etcd.
    ///
    /// YAML: `run: { command: make, snapshot: saved }`
    pub fn saves_snapshot(self) -> Self {
        self.with_only("snapshot", "saved")
    }

    /// Says that the command restores the latest snapshot of etcd, so that writes to the API since
    /// that snapshot must be gone.
    ///
    /// YAML: `run: { command: make, snapshot: restored }`
    pub fn restores_snapshot(self) -> Self {
        self.with_only("snapshot", "restored")
    }
}

impl<K> constructors::Procedure<K> {
    /// Begins on all machines at the same time.
    ///
    /// YAML: `run: { command: make, parallel: true }`
    pub fn parallel(self) -> Self {
        self.with("parallel", true)
    }

    /// Expects an error with this text in the last lines of the output.
    ///
    /// YAML: `run: { command: make, fails-with: no space left }`
    pub fn fails_with(self, text: impl Into<String>) -> Self {
        self.with("fails-with", text.into())
    }

    /// Sets a parameter that must not replace an earlier one, because the test would be weaker. Two
    /// values become a list, which the decoder refuses unless it is one of machines.
    fn with_only(self, key: &str, value: impl serde::Serialize) -> Self {
        match self
            .0
            .as_object()
            .and_then(|step| step.values().next()?.get(key))
            .cloned()
        {
            Some(earlier) => self.with(key, json!([earlier, value])),
            None => self.with(key, value),
        }
    }

    pub(super) fn with(self, key: &str, value: impl serde::Serialize) -> Self {
        Self(
            constructors::with_parameter(self.0, key, value),
            PhantomData,
        )
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::constructors::Procedure;
    use crate::constructors::tests::assert_documented;

    #[test]
    fn constructors_equal_their_yaml() {
        let values = [
            Procedure::command("make"),
            Procedure::command("make").within(Duration::from_secs(120)),
            Procedure::command("make").on("master1"),
            Procedure::command("make").repairs("master2"),
            Procedure::command("make").saves_snapshot(),
            Procedure::command("make").restores_snapshot(),
            Procedure::command("make").parallel(),
            Procedure::command("make").fails_with("no space left"),
        ];
        assert_documented(include_str!("procedure.rs"), &values);
    }
}
