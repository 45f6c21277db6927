//! Tests `quorate init`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Output;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::common;

fn quorate(folder: &Path, args: &[&str]) -> Output {
    common::command(args).dir(folder).run().unwrap()
}

/// A new repository after `quorate init` with these options.
fn init(options: &[&str]) -> TempDir {
    let repository = tempfile::tempdir().unwrap();
    let output = quorate(repository.path(), &[&["init"], options].concat());
    assert!(output.status.success(), "{output:?}");
    repository
}

fn checkout() -> PathBuf {
    let top = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    top.canonicalize().unwrap()
}

fn yaml(folder: &Path, file: &str) -> Value {
    serde_saphyr::from_str(&std::fs::read_to_string(folder.join(file)).unwrap()).unwrap()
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
        "failover/scenarios/topologies/replica.yaml",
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
fn the_default_project_needs_no_rust_and_no_checkout() {
    let repository = init(&[]);
    let checkout = checkout().display().to_string();
    for (path, text) in files(repository.path()) {
        assert!(!path.ends_with("Cargo.toml"), "{path:?}");
        assert!(!text.contains(&checkout), "{path:?}");
    }
}

#[test]
fn the_workflow_runs_the_users_scenarios_with_the_copy_of_the_action() {
    let from = "https://example.com/a \"release\": #1";
    let repository = init(&["--from", from]);
    let workflow = yaml(repository.path(), ".github/workflows/failover.yml");
    assert_eq!(
        workflow["env"],
        json!({ "NIGHTLY_OPTIONS": "", "NIGHTLY_SCENARIOS": "failover/scenarios/*.yaml",
            "QUORATE_FROM": from, "QUORATE_SCENARIOS": "failover/scenarios/*.yaml" })
    );
    for job in workflow["jobs"].as_object().unwrap().values() {
        assert_eq!(job["steps"][1]["uses"], "./.quorate");
    }
    for name in ["action.yml", "ci/pipeline"] {
        let copy = std::fs::read(repository.path().join(".quorate").join(name)).unwrap();
        assert_eq!(
            copy,
            std::fs::read(checkout().join(name)).unwrap(),
            "{name}"
        );
    }
}

#[test]
fn the_copy_of_the_installer_knows_its_release_without_a_checkout() {
    let installer = std::fs::read_to_string(init(&[]).path().join(".quorate/install.sh")).unwrap();
    assert!(!installer.contains("$(setting "));
    assert!(installer.contains(concat!("version=", env!("CARGO_PKG_VERSION"))));
}

#[test]
fn the_workflow_is_safe_for_pull_requests_and_its_nights_do_not_run_in_forks() {
    let workflow = yaml(init(&[]).path(), ".github/workflows/failover.yml");
    let mut triggers: Vec<_> = workflow["on"].as_object().unwrap().keys().collect();
    triggers.sort();
    assert_eq!(
        triggers,
        ["pull_request", "push", "schedule", "workflow_dispatch"]
    );
    assert_eq!(workflow["permissions"], json!({ "contents": "read" }));
    assert!(!workflow.to_string().contains("secrets"));
    for job in workflow["jobs"].as_object().unwrap().values() {
        assert!(job["runs-on"].as_str().unwrap().starts_with("ubuntu-"));
        assert_eq!(job["steps"][0]["with"]["persist-credentials"], false);
    }
    let night = workflow["jobs"]["virtual-machines"]["if"].as_str().unwrap();
    assert!(night.contains("'schedule' && !github.event.repository.fork"));
}

#[test]
fn no_input_of_the_action_becomes_shell_code() {
    let action = yaml(&checkout(), "action.yml");
    let steps = action["runs"]["steps"].as_array().unwrap();
    let scripts: Vec<_> = steps.iter().filter_map(|it| it["run"].as_str()).collect();
    assert!(!scripts.is_empty());
    for script in scripts {
        assert!(!script.contains("${{"), "{script}");
    }
}

#[test]
fn the_recipe_for_gitlab_runs_the_users_scenarios_with_the_copy_of_the_script() {
    let repository = init(&["--ci", "gitlab", "--from", "tools/quorate"]);
    let recipe = yaml(repository.path(), ".gitlab/failover.yml");
    let job = &recipe[".failover"];
    assert_eq!(job["variables"]["QUORATE_FROM"], "tools/quorate");
    assert_eq!(
        job["variables"]["QUORATE_SCENARIOS"],
        "failover/scenarios/*.yaml"
    );
    assert_eq!(job["script"][0], "bash .quorate/ci/pipeline install");
    assert!(repository.path().join(".quorate/ci/pipeline").is_file());
    assert!(!repository.path().join(".github").exists());
}

#[test]
fn what_the_pipeline_still_needs_is_named() {
    let has_no_address = env!("CARGO_PKG_REPOSITORY").is_empty();
    for (args, hint, is_shown) in [
        (
            &["init"][..],
            "Set QUORATE_FROM in .github/",
            has_no_address,
        ),
        (&["init", "--from", "dist"], "QUORATE_FROM", false),
        (&["init", "--ci", "gitlab"], "include: .gitlab/", true),
    ] {
        let repository = tempfile::tempdir().unwrap();
        let printed = String::from_utf8(quorate(repository.path(), args).stdout).unwrap();
        assert_eq!(printed.contains(hint), is_shown, "{printed}");
    }
}

#[test]
fn the_rust_package_depends_on_the_named_checkout() {
    let manifest = |top: &Path| std::fs::read_to_string(top.join("failover/Cargo.toml")).unwrap();
    let outside = init(&["--rust", checkout().to_str().unwrap()]);
    let library = checkout().join("harness/quorate");
    assert!(manifest(outside.path()).contains(&format!("path = {library:?}")));

    let inside = tempfile::tempdir().unwrap();
    std::fs::create_dir_all(inside.path().join("vendor/harness/quorate")).unwrap();
    quorate(inside.path(), &["init", "--rust", "vendor"]);
    assert!(manifest(inside.path()).contains("path = \"../vendor/harness/quorate\""));
}

#[test]
fn a_folder_that_is_no_checkout_is_refused() {
    let repository = tempfile::tempdir().unwrap();
    let output = quorate(repository.path(), &["init", "--rust", "elsewhere"]);
    let printed = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{printed}");
    assert!(printed.contains("cannot find the library in elsewhere"));
    assert!(files(repository.path()).is_empty());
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
    let kept = Path::new(folder).join(".quorate/ci/pipeline");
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
        printed.contains(".quorate/ci/pipeline, so nothing was written: File exists"),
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

#[test]
fn rust_tests_can_be_added_later_but_only_once() {
    let repository = init(&[]);
    let topology = repository
        .path()
        .join("failover/scenarios/topologies/replica.yaml");
    std::fs::write(&topology, "mine").unwrap();
    let checkout = checkout();
    for code in [0, 2] {
        let output = quorate(
            repository.path(),
            &["init", "--rust", checkout.to_str().unwrap()],
        );
        assert_eq!(output.status.code(), Some(code), "{output:?}");
    }
    assert!(repository.path().join("failover/Cargo.toml").is_file());
    assert_eq!(std::fs::read_to_string(topology).unwrap(), "mine");
}
