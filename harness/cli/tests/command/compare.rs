//! Tests `quorate compare`, `quorate run --baseline` and `quorate logs` against synthetic runs.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::Output;

use tempfile::TempDir;

use crate::common;

/// A temporary state directory that holds synthetic runs.
struct State(TempDir);

impl State {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    /// Adds a run whose cluster took `recovery` seconds to become healthy after its step.
    fn run(&self, id: &str, scenario: &str, recovery: f64, verdict: &str) {
        let directory = self.0.path().join("runs").join(id);
        // Quorate refuses group-writable runs, which umask 002 would create.
        let mut private = DirBuilder::new();
        private
            .recursive(true)
            .mode(0o700)
            .create(&directory)
            .unwrap();
        let day = &id[6..8];
        let lines = [
            (
                0.0,
                format!(
                    r#""kind":"run-started","format":3,"run":"{id}","version":"0.1.0","scenario":"{scenario}","path":"k.yaml","text":"","seed":1"#
                ),
            ),
            (0.0, r#""kind":"settings","settings":{"load-balancer.fall":"3"}"#.to_owned()),
            (0.5, r#""kind":"span-started","span":2,"phase":"scenario","title":"hold","machine":null,"step":0"#.to_owned()),
            (1.0, r#""kind":"span-ended","span":2,"verdict":"passed","took":0.5,"message":null"#.to_owned()),
            (
                1.0,
                r#""kind":"span-started","span":1,"phase":"scenario","title":"up","machine":null,"step":null"#
                    .to_owned(),
            ),
            (
                1.0 + recovery,
                format!(r#""kind":"span-ended","span":1,"verdict":"passed","took":{recovery},"message":null"#),
            ),
            (2.0 + recovery, format!(r#""kind":"run-ended","verdict":"{verdict}","reason":"as expected""#)),
        ];
        let log: String = lines
            .map(|(at, rest)| {
                format!("{{\"at\":{at},\"wall\":\"2026-01-{day}T00:00:00Z\",{rest}}}\n")
            })
            .concat();
        std::fs::write(directory.join("events.jsonl"), log).unwrap();
    }

    fn runs(&self, month: &str, scenario: &str, recoveries: &[f64]) -> Vec<String> {
        let run = |(index, recovery): (usize, &f64)| {
            let id = format!("2026{month}{:02}-000000-0000", index + 1);
            self.run(&id, scenario, *recovery, "passed");
            id
        };
        recoveries.iter().enumerate().map(run).collect()
    }

    fn quorate(&self, args: &[&str]) -> Output {
        common::command(args)
            .env("QUORATE_STATE", self.0.path())
            .dir(self.0.path())
            .run()
            .unwrap()
    }

    /// Runs `quorate`, asserts its exit code, and returns its stdout followed by its stderr.
    fn output(&self, args: &[&str], exit_code: i32) -> String {
        let output = self.quorate(args);
        let text = format!(
            "{}{}",
            String::from_utf8_lossy(&output.stdout),
            String::from_utf8_lossy(&output.stderr)
        );
        assert_eq!(output.status.code(), Some(exit_code), "{args:?}: {text}");
        text
    }

    fn baseline(&self, runs: &[String]) -> PathBuf {
        let args: Vec<&str> = ["compare", "--save", "b.yaml"]
            .into_iter()
            .chain(runs.iter().map(String::as_str))
            .collect();
        self.output(&args, 0);
        self.0.path().join("b.yaml")
    }
}

const BEFORE: [f64; 5] = [60.0, 61.0, 62.5, 60.5, 61.5];

#[test]
fn compare_exits_with_3_only_for_a_regression() {
    let state = State::new();
    let before = state.runs("01", "kill", &BEFORE);
    let same = state.runs("02", "kill", &[60.2, 62.0, 61.2]);
    let slower = state.runs("03", "kill", &[90.0, 91.0, 92.0]);
    state.baseline(&before);
    insta::assert_snapshot!(
        "same",
        state.output(&["compare", "b.yaml", &same.join(",")], 0)
    );
    insta::assert_snapshot!(
        "slower",
        state.output(&["compare", "b.yaml", &slower.join(",")], 3)
    );
    insta::assert_snapshot!(
        "too-few",
        state.output(&["compare", "b.yaml", &slower[0]], 2)
    );
    // One run is enough if it is within the tolerance.
    for (day, outage, status) in [("04", 70.0, 0), ("05", 80.0, 2)] {
        let run = &state.runs(day, "kill", &[outage])[0];
        state.output(&["compare", "b.yaml", run], status);
    }
}

#[test]
fn runs_are_compared_whatever_their_verdicts() {
    let state = State::new();
    state.run("20260101-000000-0000", "kill", 90.0, "failed");
    state.run("20260102-000000-0000", "kill", 45.0, "passed");
    for format in ["text", "markdown", "html"] {
        let text = state.output(&["compare", "20260101", "20260102", "--format", format], 0);
        assert!(
            text.contains("90.0 s") && text.contains("better, unconfirmed"),
            "{text}"
        );
    }
}

#[test]
fn every_format_gives_the_same_result_for_a_file_and_for_a_list_of_runs() {
    let state = State::new();
    let before = state.runs("01", "kill", &[20.0, 21.0, 22.0, 20.5, 62.0]);
    let file = state.baseline(&before);
    let slow = state.runs("02", "kill", &[61.0, 61.5, 60.0, 61.2, 60.5, 61.1]);
    let healthy = state.runs("03", "kill", &[21.0]);
    let check = |baseline: &str, runs: &[String], exit_code, words: [&str; 2]| {
        for format in ["text", "markdown", "html"] {
            let args = ["compare", baseline, &runs.join(","), "--format", format];
            let text = state.output(&args, exit_code);
            assert!(words.iter().all(|word| text.contains(word)), "{text}");
        }
    };
    for baseline in ["b.yaml", &before.join(",")] {
        check(baseline, &healthy, 0, ["same", "no regression"]);
        check(
            baseline,
            &slow[..3],
            2,
            ["worse, unconfirmed", "from chance"],
        );
        check(baseline, &slow, 3, ["worse, confirmed", "REGRESSED"]);
        // One run is no more convincing when it is repeated.
        check(
            baseline,
            &vec![slow[0].clone(); 6],
            2,
            ["worse, unconfirmed", "it needs at least"],
        );
    }

    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, text.replace("worse: higher", "worse: either")).unwrap();
    let fast = state.runs("04", "kill", &[1.0; 6]);
    let args = ["compare", "b.yaml", &fast.join(","), "--format", "html"];
    let output = state.quorate(&args);
    let html = String::from_utf8(output.stdout).unwrap();
    assert!(
        !output.status.success() && html.contains("worse, ") && !html.contains("better, "),
        "{html}"
    );
}

#[test]
fn four_runs_on_each_side_are_too_few_and_five_are_enough() {
    let state = State::new();
    let before = state.runs("01", "kill", &BEFORE);
    let slower = state.runs("02", "kill", &BEFORE.map(|time| 2.0 * time));
    let compare = |runs: usize, exit_code| {
        let args = [
            "compare",
            &before[..runs].join(","),
            &slower[..runs].join(","),
        ];
        state.output(&args, exit_code)
    };
    let text = compare(4, 2);
    assert!(
        text.contains("at least 5 new runs") && !text.contains("each side"),
        "{text}"
    );
    compare(5, 3);

    assert!(compare(1, 0).contains("5 on each side"));
    for unchanged in [&before[..1], &before[..4]] {
        let text = state.output(&["compare", &unchanged.join(","), &before[4]], 0);
        assert!(!text.contains("each side"), "{text}");
    }
}

#[test]
fn compare_finds_the_baseline_in_a_directory() {
    let state = State::new();
    let before = state.runs("01", "kill", &BEFORE);
    let slower = state.runs("02", "kill", &[90.0, 91.0, 92.0]);
    let other = state.runs("03", "other", &[60.0]);
    state.output(&["compare", "--save", "all/", &before.join(",")], 0);
    state.output(&["compare", "all", &slower.join(",")], 3);
    let text = state.output(&["compare", "all", &other[0]], 2);
    assert!(text.contains("all/other.yaml"), "{text}");
    // The directory of a run still stands for that run.
    state.output(&["compare", &format!("runs/{}", before[0]), &before[1]], 0);
}

#[test]
fn saving_loses_nothing_unasked() {
    let state = State::new();
    let runs = state.runs("01", "kill", &BEFORE);
    let file = state.baseline(&runs);
    let read = || std::fs::read_to_string(&file).unwrap();
    let edited = read().replace("percent: 25.0", "percent: 40.0 # agreed with Ana") + "# the end\n";
    std::fs::write(&file, &edited).unwrap();
    state.baseline(&runs);
    assert_eq!(read(), edited);

    let one_run = [runs[0].as_str(); 5].join(",");
    let fewer = runs[..3].join(",");
    state.output(&["compare", "--save", "--force", "b.yaml", &one_run], 2);
    state.output(&["compare", "--save", "b.yaml", &fewer], 2);
    assert_eq!(read(), edited);
    state.output(&["compare", "--save", "--force", "b.yaml", &fewer], 0);
    assert!(
        read().contains("samples: [60.0, 61.0, 62.5]") && read().contains("40.0 # agreed with Ana")
    );
}

#[test]
fn compare_exits_with_2_and_a_reason_for_incomparable_runs() {
    let state = State::new();
    let before = state.runs("01", "kill", &BEFORE);
    let other = state.runs("02", "other", &[60.0]);
    state.run("20260301-000000-0000", "kill", 60.0, "failed");
    state.baseline(&before);
    let errors = [
        &["compare", "b.yaml", &other[0]][..],
        &["compare", "b.yaml", "20260301"],
        &["compare", "nowhere.yaml", &before[0]],
        &["compare", &before[0], "zz"],
        &["compare", "--save", "c.yaml", &before[0], &other[0]],
    ]
    .map(|args| state.output(args, 2));
    insta::assert_snapshot!(errors.join("\n"));
}

#[test]
fn edited_tolerances_apply_and_survive_saving_again() {
    let state = State::new();
    let before = state.runs("01", "kill", &BEFORE);
    let slower = state.runs("03", "kill", &[90.0, 91.0, 92.0]);
    let file = state.baseline(&before);
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, text.replacen("percent: 25.0", "percent: 80.0", 1)).unwrap();
    assert!(
        state
            .output(&["compare", "b.yaml", &slower.join(",")], 0)
            .contains("worse, allowed")
    );
    state.output(
        &["compare", "--save", "--force", "b.yaml", &slower.join(",")],
        0,
    );
    let text = std::fs::read_to_string(&file).unwrap();
    assert!(
        text.contains("percent: 80.0") && text.contains("samples: [90.0, 91.0, 92.0]"),
        "{text}"
    );
}

#[test]
fn run_rejects_an_invalid_retention_limit_before_the_first_run() {
    let state = State::new();
    let output = common::command_with_path("/nowhere", ["run", "single"])
        .env("QUORATE_STATE", state.0.path())
        .env("QUORATE_RETENTION_AGE", "soon")
        .run()
        .unwrap();
    let printed = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{printed}");
    assert!(printed.contains("QUORATE_RETENTION_AGE"), "{printed}");
    assert!(!state.0.path().join("runs").exists());
}

/// The Rust test generated by `quorate init` relies on this. With an empty `PATH`, each run ends in
/// an error immediately.
#[test]
fn run_with_baseline_repeats_a_run_that_did_not_pass_only_on_request() {
    for (earlier, options, expected) in [(5, &[][..], 1), (5, &["-n", "4"], 4), (2, &[], 0)] {
        let state = State::new();
        let file = state.baseline(&state.runs("01", "kill-master2", &BEFORE));
        if earlier < BEFORE.len() {
            let small = "{ quorate-baseline: 2, scenario: kill-master2, environment: {}, runs: [a, b], metrics: {} }";
            std::fs::write(file, small).unwrap();
        }
        let run = "run kill-master2 --provider docker --baseline b.yaml".split(' ');
        let command = common::command_with_path("/nowhere", run.chain(options.iter().copied()))
            .env("QUORATE_STATE", state.0.path())
            .dir(state.0.path());
        let printed = String::from_utf8(command.run().unwrap().stderr).unwrap();
        let runs = std::fs::read_dir(state.0.path().join("runs")).unwrap();
        let ids = runs.map(|run| run.unwrap().file_name().into_string().unwrap());
        let new = ids.filter(|id| !id.starts_with("202601"));
        assert_eq!(new.count(), expected, "{printed}");
        if expected == 0 {
            insta::assert_snapshot!(printed, @"
            error: a baseline needs 3 runs that passed, but this one has 2
              fix: record a baseline with `quorate run SCENARIO --save-baseline DIRECTORY`
            ");
        }
    }
}

#[test]
fn baseline_selects_its_kubernetes_version_unless_the_user_names_one() {
    let state = State::new();
    let file = state.baseline(&state.runs("01", "single", &BEFORE));
    let text = std::fs::read_to_string(&file).unwrap();
    let text = text.replace("environment:\n", "environment:\n  kubernetes: 1.32.4\n");
    std::fs::write(file, text).unwrap();
    for (options, expected) in [
        (&[][..], "1.32.4"),
        (&["--source", "kubernetes=conda-forge"], "1.32.4"),
        (&["--kubernetes-version", "1.33"], "1.33"),
        (&["--set", "kubernetes.version=1.33"], "1.33"),
        (
            &["--source", "kubernetes=directory:bin"],
            "the version in bin",
        ),
    ] {
        let text = state.output(
            &[&["plan", "single", "--baseline", "b.yaml"], options].concat(),
            0,
        );
        assert!(
            text.contains(&format!("\nKubernetes: {expected}\n")),
            "{text}"
        );
    }
}

#[test]
fn run_with_invalid_baseline_does_not_start() {
    let state = State::new();
    let runs = state.runs("01", "other", &BEFORE);
    state.baseline(&runs);
    let scenario = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios/kill-master2.yaml");
    let scenario = scenario.to_str().unwrap();
    for (file, message) in [("b.yaml", "other"), ("nowhere.yaml", "No such file")] {
        let text = state.output(&["run", "--baseline", file, scenario], 2);
        assert!(text.contains(message), "{text}");
    }
    assert_eq!(
        std::fs::read_dir(state.0.path().join("runs"))
            .unwrap()
            .count(),
        runs.len()
    );
}

#[test]
fn baseline_directory_requires_every_scenario_to_be_comparable() {
    let state = State::new();
    let runs = [
        state.runs("01", "single", &BEFORE),
        state.runs("02", "stop-etcd", &BEFORE),
    ]
    .concat();
    state.output(&["compare", "--save", "all/", &runs.join(",")], 0);
    for (more, exit_code, message) in [
        ("stop-etcd", 0, "stop-etcd"),
        ("kill-master2", 2, "all/kill-master2.yaml"),
    ] {
        let text = state.output(&["plan", "--baseline", "all", "single", more], exit_code);
        assert!(text.contains(message), "{text}");
    }
}

#[test]
fn logs_filters_all_machines_by_component_and_level() {
    let state = State::new();
    let run = &state.runs("01", "single", &[30.0])[0];
    for machine in ["master1", "master2"] {
        let directory = state
            .0
            .path()
            .join(format!("runs/{run}/machines/{machine}"));
        let lines = [
            "kubelet[1]: E0101 00:00:05.0 1 a.go:1] no lease",
            "kubelet[1]: I0101 00:00:05.0 1 a.go:1] fine",
            "sshd[2]: error: no key",
        ];
        std::fs::create_dir_all(&directory).unwrap();
        std::fs::write(
            directory.join("journal.txt"),
            lines
                .map(|line| format!("2026-01-01T00:00:05+0000 {machine} {line}\n"))
                .concat(),
        )
        .unwrap();
    }
    for (options, lines) in [
        (&[][..], 6),
        (&["--component=kubelet"], 4),
        (&["--component=kubelet", "--errors"], 2),
    ] {
        let text = state.output(&[&["logs", "--around=5s"], options].concat(), 0);
        assert_eq!(
            (text.lines().count(), text.matches("no lease").count()),
            (lines, 2),
            "{text}"
        );
    }
}

#[test]
fn run_clears_stale_summary_even_if_it_cannot_start() {
    let state = State::new();
    let summary = state.0.path().join("summary.md");
    std::fs::write(&summary, "PASSED").unwrap();
    state.output(
        &[
            "run",
            "single",
            "--baseline",
            "missing.yaml",
            "--summary",
            "summary.md",
        ],
        2,
    );
    assert_eq!(std::fs::read_to_string(summary).unwrap(), "");
}
