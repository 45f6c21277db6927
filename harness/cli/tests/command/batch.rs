//! Tests parallel and sharded batches on hosts where no cluster can start.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::time::{Duration, Instant};

use duct::Expression;
use serde_json::Value;

use crate::common;

/// Writes a scenario named `hold-MINUTES` for each duration, and returns the file paths.
fn write_scenarios(directory: &Path, minutes: &[u32]) -> Vec<String> {
    let write = |minutes: &u32| {
        let file = directory.join(format!("hold-{minutes}.yaml"));
        let text = format!("name: hold-{minutes}\ntopology: single\nsteps: [hold: {minutes}m]\n");
        fs::write(&file, text).unwrap();
        file.display().to_string()
    };
    minutes.iter().map(write).collect()
}

/// Builds a `quorate run` command for three scenarios, with `PATH` set to `path`.
fn run(directory: &Path, path: &str, options: &[&str]) -> Expression {
    let mut args = write_scenarios(directory, &[1, 3, 2]);
    args.insert(0, "run".to_owned());
    args.extend(options.iter().map(|option| (*option).to_owned()));
    common::command_with_path(path, args)
        .env("QUORATE_STATE", directory.join("state"))
        .env("QUORATE_PROVIDER", "docker")
        .env_remove("QUORATE_NETWORK")
}

fn read_json(file: &Path) -> Value {
    serde_json::from_slice(&fs::read(file).unwrap()).unwrap()
}

/// Returns `NAME VERDICT` for each run in a batch report, sorted.
fn rows(report: &Value) -> Vec<String> {
    let text = |row: &Value, key: &str| row[key].as_str().unwrap().to_owned();
    let rows = report["rows"].as_array().unwrap().iter();
    let mut rows = Vec::from_iter(rows.map(|row| text(row, "name") + " " + &text(row, "verdict")));
    rows.sort();
    rows
}

/// Returns the [`rows`] of the only batch in `directory`'s state directory.
fn rows_of_batch(directory: &Path) -> Vec<String> {
    let mut batches = fs::read_dir(directory.join("state/batches")).unwrap();
    let batch = batches.next().unwrap().unwrap().path();
    rows(&read_json(&batch.join("report.json")))
}

#[test]
fn parallel_runs_are_labeled_and_share_one_report() {
    for (options, is_parallel) in [
        (&["--jobs", "2"][..], true),
        (&["--jobs", "2", "--network", "172.27.99.0/24"], false),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let output = run(directory.path(), "/nonexistent", options)
            .run()
            .unwrap();
        let printed = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{printed}");
        assert_eq!(
            rows_of_batch(directory.path()),
            ["hold-1 error", "hold-2 error", "hold-3 error"]
        );
        let has_label = printed.lines().any(|line| line.starts_with(" 3 hold-"));
        assert_eq!(has_label, is_parallel, "{printed}");
        if !is_parallel {
            let notice = printed.lines().next().unwrap();
            insta::assert_snapshot!(notice, @"running one scenario at a time because the cluster requires a fixed network");
        }
    }
}

#[test]
fn ctrl_c_interrupts_runs_in_flight_and_starts_no_more() {
    let directory = tempfile::tempdir().unwrap();
    let hang = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stubs/hang");
    for program in ["docker", "ip", "ssh", "ssh-keygen", "vagrant"] {
        symlink(&hang, directory.path().join(program)).unwrap();
    }
    let path = format!(
        "{}:{}",
        directory.path().display(),
        std::env::var("PATH").unwrap()
    );
    let quorate = run(directory.path(), &path, &["--jobs", "2"])
        .start()
        .unwrap();
    let started = Instant::now();
    while fs::read_dir(directory.path().join("state/runs")).map_or(0, Iterator::count) < 2 {
        if started.elapsed() > Duration::from_secs(60) {
            quorate.kill().unwrap();
            panic!("two runs did not start: {:?}", quorate.wait());
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    let interrupt = format!("kill -INT {}", quorate.pids()[0]);
    duct::cmd!("sh", "-c", interrupt).run().unwrap();
    let output = quorate.wait().unwrap();
    assert_eq!(output.status.code(), Some(130), "{output:?}");
    assert_eq!(
        rows_of_batch(directory.path()),
        ["hold-2 interrupted", "hold-3 interrupted"]
    );
}

/// A repository created by `quorate init`, in which tests run the workflow's commands.
struct Repository(tempfile::TempDir);

impl Repository {
    fn init() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let output = common::command(["init"])
            .dir(directory.path())
            .run()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        symlink(
            env!("CARGO_BIN_EXE_quorate"),
            directory.path().join("quorate"),
        )
        .unwrap();
        Self(directory)
    }

    /// Runs a job's `quorate` step with nothing else on the `PATH`, and returns its exit code.
    fn run_job(&self, job: &str, part: usize) -> Option<i32> {
        let directory = self.0.path();
        let workflow =
            fs::read_to_string(directory.join(".github/workflows/failover.yml")).unwrap();
        let workflow: Value = serde_saphyr::from_str(&workflow).unwrap();
        let steps = workflow["jobs"][job]["steps"].as_array().unwrap().iter();
        let mut scripts = steps.filter_map(|step| step["run"].as_str());
        let script = scripts
            .find(|script| script.starts_with("quorate "))
            .unwrap();
        // This is where the `report` job downloads each part's state directory.
        let state = directory.join(format!("reports/part-{part}"));
        let output = duct::cmd!("/bin/sh", "-c", script)
            .dir(directory)
            .env("PATH", directory)
            .env("PART", format!("{part}/2"))
            .env("QUORATE_PROVIDER", "docker")
            .env("QUORATE_STATE", state)
            .env("GITHUB_STEP_SUMMARY", "summary.md")
            .stdin_null()
            .unchecked();
        output.run().unwrap().status.code()
    }

    fn merge(&self) -> Value {
        let code = self.run_job("report", 0);
        let report = read_json(&self.0.path().join("reports/report.json"));
        // No cluster can start here, so the worst result is always an error.
        assert_eq!(code, Some(2));
        report
    }
}

fn mentions_missing_part(report: &Value) -> bool {
    report["gaps"][0]["id"] == "part:2/2"
}

#[test]
fn workflow_runs_each_scenario_in_one_part_and_merges_the_parts() {
    let repository = Repository::init();
    let directory = repository.0.path();
    write_scenarios(&directory.join("failover/scenarios"), &[20, 30]);

    assert_eq!(repository.run_job("containers", 1), Some(2));
    let report = repository.merge();
    assert_eq!(rows(&report), ["hold-30 error", "kill-master2 error"]);
    assert!(mentions_missing_part(&report), "{report}");

    assert_eq!(repository.run_job("containers", 2), Some(2));
    let report = repository.merge();
    assert_eq!(
        rows(&report),
        ["hold-20 error", "hold-30 error", "kill-master2 error"]
    );
    assert!(!mentions_missing_part(&report), "{report}");
    let summary = fs::read_to_string(directory.join("summary.md")).unwrap();
    for row in report["rows"].as_array().unwrap() {
        let link = row["link"].as_str().unwrap();
        assert!(directory.join("reports").join(link).is_file(), "{link}");
        assert!(summary.contains(link), "{summary}");
    }
}

#[test]
fn workflow_accepts_more_parts_than_scenarios() {
    let repository = Repository::init();
    assert_eq!(repository.run_job("containers", 1), Some(2));
    assert_eq!(repository.run_job("containers", 2), Some(0));
    let report = repository.merge();
    assert_eq!(rows(&report), ["kill-master2 error"]);
    assert!(!mentions_missing_part(&report), "{report}");
}
