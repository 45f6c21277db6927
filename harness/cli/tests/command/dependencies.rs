//! Enforces the layout of the crates: the tester and the builder do not depend on each other, and
//! only the entry points depend on a leaf.
//!
//! The test reads the manifests, and ignores dev-dependencies.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

const SHARED: &[&str] = &[
    "quorate-connector",
    "quorate-model",
    "quorate-remote",
    "quorate-syntax",
];
const BUILDER: &[&str] = &["quorate-builder", "quorate-providers"];
const TESTER: &[&str] = &[
    "quorate-cells",
    "quorate-diagnosis",
    "quorate-engine",
    "quorate-inspect",
    "quorate-observers",
    "quorate-reports",
    "quorate-steps",
];
/// These word causes and fixes. Nothing below the runner may need them, so that rewording a
/// fix rebuilds little.
const EXPLANATIONS: &[&str] = &["quorate-diagnosis", "quorate-reports"];
/// What the runner and the commands share. These crates may use both halves.
const SUPPORT: &[&str] = &[
    "quorate-attach",
    "quorate-render",
    "quorate-sites",
    "quorate-state",
];
const RUNNER: &[&str] = &["quorate-runner"];
const LEAVES: &[&str] = &["quorate-batch", "quorate-databases"];
const ENTRY_POINTS: &[&str] = &["quorate-cli", "quorate"];

/// Libraries for downloads, databases and terminals, which the tester must not need.
const OPTIONAL_LIBRARIES: &[&str] = &["ureq", "redis", "tokio-postgres", "ratatui"];
/// Of the tester's crates, only `reports` may use these, to show the progress of a run.
const PROGRESS_BARS: &[&str] = &["console", "indicatif"];

/// The direct dependencies of each crate in `harness/`, by its package name.
type Graph = BTreeMap<String, Vec<String>>;

/// The keys of the `[dependencies]` table.
fn dependencies(manifest: &str) -> Vec<String> {
    let table = manifest
        .lines()
        .skip_while(|line| *line != "[dependencies]")
        .skip(1)
        .take_while(|line| !line.starts_with('['));
    table
        .filter(|line| line.starts_with(char::is_alphabetic))
        .filter_map(|line| line.split(['.', ' ']).next())
        .map(str::to_owned)
        .collect()
}

fn workspace() -> Graph {
    let directories = fs::read_dir("..").unwrap().map(Result::unwrap);
    let read = |directory: fs::DirEntry| {
        let manifest = fs::read_to_string(directory.path().join("Cargo.toml")).unwrap();
        let name = manifest
            .lines()
            .find_map(|line| line.strip_prefix("name = "));
        (
            name.unwrap().trim_matches('"').to_owned(),
            dependencies(&manifest),
        )
    };
    directories.map(read).collect()
}

/// Returns a crate's direct dependencies, and those reached through other workspace crates.
fn reachable<'a>(graph: &'a Graph, name: &'a str) -> BTreeSet<&'a str> {
    let mut found = BTreeSet::new();
    let mut pending = vec![name];
    while let Some(next) = pending.pop() {
        for dependency in graph.get(next).into_iter().flatten() {
            if found.insert(dependency.as_str()) {
                pending.push(dependency);
            }
        }
    }
    found
}

/// Returns the dependencies that a crate must not have.
fn forbidden(name: &str) -> Vec<&'static str> {
    let outside_tester = [BUILDER, SUPPORT, RUNNER, LEAVES, OPTIONAL_LIBRARIES].concat();
    match name {
        "quorate-reports" => outside_tester,
        _ if TESTER.contains(&name) => [&outside_tester[..], PROGRESS_BARS, EXPLANATIONS].concat(),
        _ if SHARED.contains(&name) => [&outside_tester[..], TESTER].concat(),
        _ if BUILDER.contains(&name) => [TESTER, SUPPORT, RUNNER, LEAVES].concat(),
        _ if SUPPORT.contains(&name) => [EXPLANATIONS, RUNNER, LEAVES].concat(),
        _ if RUNNER.contains(&name) || LEAVES.contains(&name) => LEAVES.to_vec(),
        _ if ENTRY_POINTS.contains(&name) => Vec::new(),
        _ => panic!("add the crate {name} to one of the lists in this file"),
    }
}

fn violations(graph: &Graph) -> Vec<String> {
    let mut found = Vec::new();
    for name in graph.keys() {
        let reachable = reachable(graph, name);
        for dependency in forbidden(name) {
            if reachable.contains(dependency) {
                found.push(format!("{name} depends on {dependency}"));
            }
        }
    }
    found
}

#[test]
fn crates_follow_the_layout() {
    let graph = workspace();
    assert!(
        reachable(&graph, "quorate-cli").contains("ureq"),
        "{graph:?}"
    );
    assert_eq!(violations(&graph), Vec::<String>::new());
}

#[test]
fn violations_include_indirect_dependencies_but_not_dev_dependencies() {
    let engine = "[dependencies]\nquorate-steps.workspace = true\n\n\
                  [dev-dependencies]\nquorate-builder.workspace = true\n";
    let steps = "[dependencies]\n# A driver.\nredis = \"1\"\nquorate-diagnosis.workspace = true\n";
    let graph = [("quorate-engine", engine), ("quorate-steps", steps)]
        .map(|(name, manifest)| (name.to_owned(), dependencies(manifest)));
    assert_eq!(
        violations(&graph.into()),
        [
            "quorate-engine depends on redis",
            "quorate-engine depends on quorate-diagnosis",
            "quorate-steps depends on redis",
            "quorate-steps depends on quorate-diagnosis",
        ]
    );
}

/// The runner depends on the builder, so Cargo cannot enforce this.
#[test]
fn runner_executes_scenarios_without_the_builder() {
    for module in ["execute", "testbed", "workload", "artifacts"] {
        for entry in fs::read_dir(format!("../runner/src/{module}")).unwrap() {
            let path = entry.unwrap().path();
            let source = fs::read_to_string(&path).unwrap_or_default();
            for name in BUILDER {
                let imports = source.contains(&name.replace('-', "_"));
                assert!(!imports, "{} uses {name}", path.display());
            }
        }
    }
}
