//! Tests `quorate plan`, which detects unsupported steps before any machine starts.

use std::process::Output;

use crate::common;

fn plan(step: &str) -> Output {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("scenario.yaml");
    std::fs::write(
        &file,
        format!("name: planned\ntopology: stacked-3\nsteps:\n  - hold: 1s\n  - {step}\n"),
    )
    .unwrap();
    common::command(["plan", "--provider", "docker", file.to_str().unwrap()])
        .run()
        .unwrap()
}

#[test]
fn plan_rejects_an_unsupported_fault_with_position_and_fix() {
    let output = plan("skew-clock: { on: master1, by: 5m }");
    let printed = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{printed}");
    for text in [
        "scenario.yaml:5:5]",
        "docker cannot `skew-clock`",
        "share the host's clock",
        "fix: use virtual",
    ] {
        assert!(printed.contains(text), "`{text}` is missing in {printed}");
    }
}

#[test]
fn plan_accepts_a_supported_fault() {
    let output = plan("isolate: master1");
    let printed = String::from_utf8(output.stdout).unwrap();
    assert!(
        output.status.success() && printed.contains("2. isolate master1 (line 5"),
        "{printed}"
    );
}

#[test]
fn plan_applies_run_options() {
    let line = "plan kill-master2 --vary load-balancer.fall=1,7 -n 2";
    let output = common::command(line.split(' ')).run().unwrap();
    let printed = String::from_utf8(output.stdout).unwrap();
    for text in ["fall 1,", "fall 7,"] {
        assert!(printed.contains(text), "`{text}` is missing in {printed}");
    }
}

#[test]
fn plan_prints_the_provider_and_version_that_the_nightly_timer_pins() {
    let unit = std::fs::read_to_string("../../packaging/quorate-nightly@.service").unwrap();
    let variables = unit
        .lines()
        .filter_map(|line| line.strip_prefix("Environment=")?.split_once('='));
    let command = variables.fold(
        common::command(["plan", "kill-master2"]),
        |command, (name, value)| command.env(name, value),
    );
    let printed = String::from_utf8(command.run().unwrap().stdout).unwrap();
    assert!(
        printed.contains("Provider: virtualbox\nKubernetes: 1."),
        "{printed}"
    );
}

#[test]
fn plan_reports_a_provider_and_version_that_are_not_pinned() {
    let command = common::command(["plan", "kill-master2"])
        .env_remove("QUORATE_PROVIDER")
        .env_remove("QUORATE_KUBERNETES_VERSION");
    let printed = String::from_utf8(command.run().unwrap().stdout).unwrap();
    for text in ["Provider: not pinned", "Kubernetes: not pinned"] {
        assert!(printed.contains(text), "`{text}` is missing in {printed}");
    }
}
