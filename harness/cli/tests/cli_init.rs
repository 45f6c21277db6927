//! Tests `quorate init`.

#![allow(clippy::unwrap_used)]

mod common;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Output;

fn quorate(folder: &Path, args: &[&str]) -> Output {
    common::command(args).dir(folder).run().unwrap()
}

/// All files below a folder, with their contents.
fn files(folder: &Path) -> BTreeMap<PathBuf, String> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path));
        } else {
            found.insert(path.clone(), std::fs::read_to_string(path).unwrap());
        }
    }
    found
}

#[test]
fn all_created_files_are_listed_and_valid() {
    let repository = tempfile::tempdir().unwrap();
    let output = quorate(repository.path(), &["init"]);
    assert!(output.status.success(), "{output:?}");
    let printed = String::from_utf8(output.stdout).unwrap();
    let written = files(repository.path());
    for path in written.keys() {
        let path = path
            .strip_prefix(repository.path())
            .unwrap()
            .display()
            .to_string();
        assert!(
            printed.contains(&format!("./{path}\n")),
            "{path} is missing in {printed}"
        );
    }
    assert_eq!(
        written.len(),
        printed.lines().take_while(|line| !line.is_empty()).count()
    );
    let scenarios = [
        "failover/scenarios/kill-one-master.yaml",
        "failover/scenarios/topologies/cluster.yaml",
    ];
    let checked = quorate(repository.path(), &["validate", scenarios[0], scenarios[1]]);
    assert!(
        checked.status.success() && checked.stderr.is_empty(),
        "{checked:?}"
    );
    assert!(
        quorate(repository.path(), &["plan", scenarios[0]])
            .status
            .success()
    );
}

#[test]
fn the_nightly_workflow_does_not_run_in_forks() {
    let repository = tempfile::tempdir().unwrap();
    assert!(quorate(repository.path(), &["init"]).status.success());
    let workflow = std::fs::read_to_string(
        repository
            .path()
            .join(".github/workflows/failover-nightly.yml"),
    )
    .unwrap();
    let workflow: serde_json::Value = serde_saphyr::from_str(&workflow).unwrap();
    let triggers: Vec<_> = workflow["on"].as_object().unwrap().keys().collect();
    assert_eq!(triggers, ["schedule", "workflow_dispatch"]);
    assert_eq!(
        workflow["permissions"],
        serde_json::json!({ "contents": "read" })
    );
    assert_eq!(
        workflow["jobs"]["failover"]["if"],
        "${{ !github.event.repository.fork }}"
    );
}

#[test]
fn an_existing_file_is_named_and_nothing_is_written() {
    let repository = tempfile::tempdir().unwrap();
    let folder = repository.path().join("new/folder");
    let folder = folder.to_str().unwrap();
    assert!(
        quorate(repository.path(), &["init", folder])
            .status
            .success()
    );
    let kept = Path::new(folder).join("failover/tests/scenarios.rs");
    std::fs::write(&kept, "mine").unwrap();
    for path in files(Path::new(folder))
        .keys()
        .filter(|path| **path != kept)
    {
        std::fs::remove_file(path).unwrap();
    }
    let output = quorate(repository.path(), &["init", folder]);
    let printed = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{printed}");
    assert!(
        printed.contains("failover/tests/scenarios.rs, so nothing was written: File exists"),
        "{printed}"
    );
    assert_eq!(
        files(repository.path()),
        BTreeMap::from([(kept, "mine".to_owned())])
    );
}

#[test]
fn nothing_is_left_if_a_folder_cannot_be_created() {
    let repository = tempfile::tempdir().unwrap();
    std::fs::write(repository.path().join(".github"), "a file, not a folder").unwrap();
    let output = quorate(repository.path(), &["init"]);
    let printed = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{printed}");
    assert!(printed.contains("so nothing was written"), "{printed}");
    assert_eq!(files(repository.path()).len(), 1);
}
