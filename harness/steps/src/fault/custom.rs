//! `fault`: three commands of the user's that inject, verify and revert a fault.
//!
//! They are copied to the machine with the files that they name. So the timer and `quorate clean`
//! revert the fault as it was injected, whatever happens to the scenario.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::{CustomCommands, FaultAction};
use quorate_syntax::command::CommandLocation;
use quorate_syntax::{Field, Problems, command, name, target, text_schema};
use serde_json::json;

use super::definition::{FaultSpec, Script, args};
use super::key::{FaultYaml, Key, Shape};
use crate::constructors;

/// The time limit of `inject` and of `revert`.
const LIMIT: Duration = Duration::from_secs(120);
/// How long after them `verify` may still give the old answer.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

const SCRIPT: &str = include_str!("custom.sh");

pub(super) static KEY: Key = Key {
    field: Field::required(
        "fault: { name: flag, on: master2, inject: touch /x, verify: test -e /x, revert: rm /x }",
        "Inject a custom fault, with commands that inject, verify and revert it",
        || KEY.schema(),
    ),
    doc: "\
        See [Write a custom fault](../how-to/write-a-custom-fault.md). Custom faults with \
        different names can be active on the same machine.\n\n\
        `verify` must exit with 1 before `inject`, with 0 within 30 s after `inject`, with 0 \
        before `revert`, and with 1 within 30 s after `revert`. Otherwise the run is `error`. \
        Any other exit status, or a `kubectl` error about an unreachable API, means that the \
        state is unknown. Once `inject` has started, Quorate always runs `revert`, and repeats \
        it at the end of the run if the fault is still active.\n\n\
        `inject` and `verify` run with `bash -euo pipefail`, like [`run`](#run). `revert` \
        continues after an error, and must exit with 0. `inject` and `revert` each have a time \
        limit of two minutes.\n\n\
        The commands get the [variables of `run`](#run), with their values at the time of the \
        injection. They run in a directory that exists until the fault is reverted. Each file \
        that a command refers to as `./NAME` is copied there from the scenario's directory. The \
        files of a command must be text, at most 64 KiB in total.",
    what: "`fault`",
    fields: &[
        Field::required(
            "name: black-hole",
            "Name of the fault in reports",
            name::label_schema,
        ),
        Field::required(
            "on: master2",
            "Machines on which the commands run as root. For `kubectl`, name a master",
            target::schema,
        ),
        Field::required(
            "inject: touch /x",
            "Bash commands that inject it. They stop at the first error",
            text_schema,
        ),
        Field::required(
            "verify: test -e /x",
            "Bash commands that exit with 0 if it is active, and with 1 if it is not",
            text_schema,
        ),
        Field::required(
            "revert: rm /x",
            "Bash commands that revert it. They go on after an error",
            text_schema,
        ),
    ],
    value: Shape::Mapping(decode),
    spec,
};

/// Bash that sets what `custom.sh` needs to inject the fault.
fn input(custom: &CustomCommands, exports: &str) -> String {
    let commands = [
        ("inject", command::strict(&custom.inject)),
        ("verify", command::strict(&custom.verify)),
        ("revert", custom.revert.clone()),
    ];
    let commands = commands.map(|(name, text)| [name.to_owned(), text]);
    let files = custom.files.iter();
    let files = files.map(|(path, text)| [format!("work/{}", path.display()), text.clone()]);
    let words = commands.into_iter().chain(files).flatten();
    let words: Vec<String> = words.map(|word| command::quote(&word)).collect();
    let exports = command::quote(exports);
    format!("exports={exports}\nfiles=({})\n", words.join(" "))
}

fn decode(given: &FaultYaml<'_>, problems: &mut Problems) -> Option<FaultAction> {
    let name = given.fields.read("name", problems, |node, problems| {
        name::decode_label(node, "a fault", problems)
    });
    let mut files = BTreeMap::new();
    let [inject, verify, revert] = ["inject", "verify", "revert"].map(|key| {
        let node = given.fields.get(key)?;
        let text = command::decode(node, CommandLocation::OnMachines, problems)?;
        // `command::decode` has already reported files that cannot be copied.
        if !problems.is_incomplete() {
            files.extend(command::files(&text, node.place.source.directory()).unwrap_or_default());
        }
        Some(text)
    });
    let commands = CustomCommands {
        inject: inject?,
        verify: verify?,
        revert: revert?,
        files,
    };
    Some(FaultAction {
        commands: Some(Box::new(commands)),
        ..given.fault(json!({ "name": name? }))
    })
}

fn spec(fault: &FaultAction) -> Option<FaultSpec> {
    let name: String = fault.parameter("name")?;
    // A fault from a ledger has no commands, and its revert needs none.
    let commands = fault.commands.clone();
    Some(FaultSpec {
        subject: Some(name.clone()),
        programs: &["timeout"],
        // `verify` finds out whether it did.
        outlasts_boot: true,
        script: Some(Box::new(move |tools, _| {
            let [limit, patience] =
                [LIMIT, RETRY_TIMEOUT].map(|it| tools.fleet.timeout(it).as_secs());
            Script {
                text: SCRIPT,
                inject: args(&[&"inject", &name, &limit, &patience]),
                undo: args(&[&"revert", &name, &limit, &patience]),
            }
        })),
        input: Some(Box::new(move |exports| {
            commands
                .as_ref()
                .map(|commands| input(commands, exports))
                .unwrap_or_default()
        })),
        ..FaultSpec::on_machine(
            "runs your commands, and keeps them in `/var/lib/quorate-fault-NAME`",
        )
    })
}

impl constructors::Fault {
    /// A custom fault. The Bash commands run as root on the machines. `verify` exits with 0 if
    /// the fault is active, and with 1 if it is not. [`restore`](Self::restore) reverts it.
    ///
    /// YAML: `fault: { name: x, on: master2, inject: touch x, verify: test -e x, revert: rm x }`
    pub fn custom(
        name: &str,
        on: impl Into<constructors::Target>,
        inject: &str,
        verify: &str,
        revert: &str,
    ) -> Self {
        Self(json!({ "fault": {
            "name": name, "on": on.into(), "inject": inject, "verify": verify, "revert": revert,
        } }))
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use quorate_remote::process::{Command, ProcessError};
    use quorate_remote::ssh::with_functions;
    use tempfile::TempDir;
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::constructors::Fault;
    use crate::constructors::tests::assert_documented;
    use crate::fault::tools::{COMMON, EXPLAINED, GONE, REFUSED, UNVERIFIED};

    const INJECT: &str = "touch $FLAG";
    const VERIFY: &str = "test -e $FLAG";
    const REVERT: &str = "rm $FLAG";

    /// A directory that stands in for a machine.
    struct Machine(TempDir);

    impl Machine {
        fn new() -> Self {
            let root = tempfile::tempdir().unwrap();
            for directory in ["run", "var/lib"] {
                std::fs::create_dir_all(root.path().join(directory)).unwrap();
            }
            Self(root)
        }

        fn flag(&self) -> PathBuf {
            self.0.path().join("flag")
        }

        /// Whether the machine has the commands of a fault, or their output.
        fn has_traces(&self) -> bool {
            let entries = |directory| self.0.path().join(directory).read_dir().unwrap().count();
            entries("run") + entries("var/lib") > 0
        }

        fn inject(&self, [inject, verify, revert]: [&str; 3]) -> (i32, String) {
            let script = "#!/bin/sh\ntouch \"$FLAG\"\n".to_owned();
            let fault = CustomCommands {
                inject: inject.to_owned(),
                verify: verify.to_owned(),
                revert: revert.to_owned(),
                files: [("in/script.sh".into(), script)].into(),
            };
            let exports = format!("export FLAG={}\n", self.flag().display());
            self.run(&input(&fault, &exports), "inject")
        }

        fn revert(&self) -> (i32, String) {
            self.run("", "revert")
        }

        /// The exit code of the script, and its last line.
        fn run(&self, input: &str, verb: &str) -> (i32, String) {
            let script = with_functions(&format!("{COMMON}{input}{SCRIPT}"));
            let bash = Command::new("bash")
                .args(["-c", &script, "bash", verb, "x", "60", "5"])
                .env("FAKE_ROOT", self.0.path());
            match bash.run(&CancellationToken::new()) {
                Ok(output) => (0, output.stdout),
                Err(ProcessError::Status {
                    status, mut tail, ..
                }) => (status.code().unwrap(), tail.pop().unwrap()),
                Err(error) => panic!("{error}"),
            }
        }
    }

    #[track_caller]
    fn assert_ends((code, said): (i32, String), expected: i32, words: &str) {
        assert!(code == expected && said.contains(words), "{code}: {said}");
    }

    #[test]
    fn a_fault_is_injected_and_reverted_without_traces() {
        for commands in [
            [INJECT, VERIFY, REVERT],
            ["./in/script.sh", VERIFY, "false; rm $FLAG"],
            ["(sleep 0.7; touch $FLAG) &", VERIFY, REVERT],
            ["echo $FLAG > saved; touch $FLAG", VERIFY, "rm $(cat saved)"],
            [INJECT, "test -e $FLAG\necho y | grep y", REVERT],
        ] {
            let machine = Machine::new();
            assert_ends(machine.inject(commands), 0, "it is active");
            assert!(machine.flag().exists());
            assert_ends(machine.revert(), 0, "it is not active");
            assert!(!machine.flag().exists() && !machine.has_traces());
        }
    }

    #[test]
    fn an_injection_that_is_not_proven_is_refused_and_leaves_nothing() {
        let no_api = "echo Unable to connect to the server; false";
        for (inject, verify, words) in [
            (INJECT, "true", "before `inject`, `verify` says that it is"),
            (INJECT, "exit 2", "could not look"),
            (INJECT, "no-such-program", "command not found"),
            (INJECT, no_api, "could not look"),
            ("true", VERIFY, "after `inject`, `verify` says that it is"),
            ("touch $FLAG; echo no; false; true", VERIFY, "with 1: no"),
        ] {
            let machine = Machine::new();
            assert_ends(machine.inject([inject, verify, REVERT]), REFUSED, words);
            assert!(!machine.flag().exists() && !machine.has_traces(), "{words}");
        }
    }

    #[test]
    fn a_fault_that_was_there_before_is_not_reverted() {
        let machine = Machine::new();
        std::fs::write(machine.flag(), "").unwrap();
        assert_ends(machine.inject([INJECT, VERIFY, REVERT]), REFUSED, "before");
        assert_ends(machine.revert(), GONE, "reverted before");
        assert!(machine.flag().exists());
    }

    #[test]
    fn a_fault_that_has_ended_by_itself_is_noticed() {
        let machine = Machine::new();
        machine.inject([INJECT, VERIFY, REVERT]);
        std::fs::remove_file(machine.flag()).unwrap();
        assert_ends(machine.revert(), GONE, "before `revert`");
        assert!(!machine.has_traces());
    }

    #[test]
    fn a_fault_has_not_ended_by_itself_if_verify_cannot_look() {
        let machine = Machine::new();
        let verify = format!("! test -e $FLAG.hidden || exit 127; {VERIFY}");
        machine.inject([INJECT, &verify, "rm $FLAG $FLAG.hidden"]);
        std::fs::write(format!("{}.hidden", machine.flag().display()), "").unwrap();
        assert_ends(machine.revert(), UNVERIFIED, "could not look");
        assert!(!machine.has_traces());
    }

    #[test]
    fn a_revert_without_effect_is_an_error_and_can_be_repeated() {
        let machine = Machine::new();
        let commands = [INJECT, VERIFY, "! test -e tried || rm $FLAG; touch tried"];
        machine.inject(commands);
        assert_ends(machine.revert(), EXPLAINED, "after `revert`");
        assert_ends(machine.inject(commands), REFUSED, "an earlier run");
        assert_ends(machine.revert(), 0, "it is not active");
    }

    #[test]
    fn an_error_of_a_revert_that_worked_is_reported_and_it_does_not_run_again() {
        let machine = Machine::new();
        machine.inject([INJECT, VERIFY, "rm $FLAG || touch $FLAG; false"]);
        assert_ends(machine.revert(), EXPLAINED, "`revert` exited with 1");
        assert_ends(machine.revert(), 0, "reverted before");
        assert!(!machine.flag().exists() && !machine.has_traces());
    }

    #[test]
    fn constructors_equal_their_yaml() {
        let values = [Fault::custom(
            "x",
            "master2",
            "touch x",
            "test -e x",
            "rm x",
        )];
        assert_documented(include_str!("custom.rs"), &values);
    }
}
