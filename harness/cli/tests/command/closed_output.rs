//! Tests that the result of a command does not depend on whether anyone reads its output.

use std::collections::BTreeSet;
use std::path::Path;

use crate::common::command;

/// Command lines with their exit codes. They run in a copy of a stored state directory, and those
/// that would build machines stop at an error.
const COMMANDS: [(&str, i32); 24] = [
    ("attach --ssh nobody", 2),
    ("check --load snapshot.json --save copy.json", 2),
    (
        "check --load snapshot.json --accept accepted.yaml --fail-on warning --format html",
        1,
    ),
    ("clean", 0),
    ("compare 20270105-135558-be65 20270105-135609-4a9e", 0),
    (
        "compare baseline.yaml 20270105-135558-be65 --format json",
        2,
    ),
    (
        "compare --save new.yaml 20270105-135558-be65,20270105-135609-4a9e",
        2,
    ),
    ("doctor missing.yaml", 2),
    ("down", 0),
    ("explore --topology missing.yaml", 2),
    ("init project", 0),
    ("logs 20270105-135558-be65", 2),
    ("plan kill-master2 --provider virtualbox", 0),
    ("report 20270105-135558-be65", 0),
    ("report --batch batches/20270105-135558-1a7c", 0),
    ("report --batch incomplete --format markdown", 2),
    ("run missing.yaml --junit junit.xml", 2),
    ("runs", 0),
    ("scenarios", 0),
    ("setup manual manual", 0),
    ("setup schema", 0),
    ("ssh master1", 2),
    ("up missing.yaml", 2),
    ("validate accepted.yaml", 2),
];

/// Runs a command line, and returns its exit code and the names and sizes of all files afterwards.
fn result(line: &str, is_closed: bool) -> (Option<i32>, String) {
    let directory = tempfile::tempdir().unwrap();
    let prepare = "umask 077; tar --no-same-owner --no-same-permissions -xzf \"$0\" --exclude up; \
        cp -r batches/* incomplete; sed -i 's/\"list\": *\\[/&\"other\",/' incomplete/batch.json; \
        echo '[{ id: \"snapshot:*\", reason: old }]' > accepted.yaml";
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored/e33b6284.tar.gz");
    let shell = |script| duct::cmd!("sh", "-c", script, &archive).dir(directory.path());
    shell(prepare).run().unwrap();

    let mut quorate = command(line.split(' '));
    if is_closed {
        let (_, closed) = std::io::pipe().unwrap();
        quorate = duct::cmd(env!("CARGO_BIN_EXE_quorate"), line.split(' '))
            .env("PATH", crate::common::path_with_stubs())
            .stdin_null()
            .stdout_file(closed.try_clone().unwrap())
            .stderr_file(closed)
            .unchecked();
    }
    let quorate = quorate
        .dir(directory.path())
        .env("QUORATE_STATE", directory.path());
    let code = quorate.run().unwrap().status.code();
    let files = shell("find . -type f -printf '%p %s\\n' | sort");
    (code, files.read().unwrap())
}

#[test]
fn closed_output_changes_neither_exit_code_nor_files() {
    let tested = COMMANDS.map(|(line, _)| line.split(' ').next().unwrap());
    let definition = quorate_cli::definition();
    let commands = definition.get_subcommands().filter(|it| !it.is_hide_set());
    let commands = BTreeSet::from_iter(commands.map(clap::Command::get_name));
    assert_eq!(BTreeSet::from(tested), commands);

    for (line, code) in COMMANDS {
        let read = result(line, false);
        assert_eq!(read.0, Some(code), "{line}");
        assert_eq!(result(line, true), read, "{line}");
    }
}
