//! Tests batches on real clusters: scenario lists, parallel jobs and exploration.

use quorate_model::event::Verdict;
use quorate_scenarios::{Bench, Finished, fixture};
use serde_json::{Value, json};

crate::case::cases! {
    Lifecycle, DedicatedSmall: batch_continues_after_failed_run;
    Lifecycle, DedicatedLarge: parallel_jobs_get_separate_clusters_and_reuse_them;
    Lifecycle, DedicatedLarge: explore_writes_scenario_that_reproduces_failure;
}

/// Returns the JSON report of the latest batch.
fn batch_report(bench: &Bench) -> Value {
    serde_json::from_slice(
        &bench
            .quorate(&["report", "--batch", "--format", "json"])
            .stdout,
    )
    .unwrap()
}

/// Returns the name and result of each run, worst first.
fn results(report: &Value) -> Value {
    let rows = report["rows"].as_array().unwrap().iter();
    rows.map(|row| json!([row["name"], row["result"]]))
        .collect()
}

fn batch_continues_after_failed_run(bench: Bench) {
    let first = fixture("leader-in-spite-of-all.yaml");
    let second = fixture("container-killed.yaml");
    let batch = bench.run(&first, &[second.to_str().unwrap()]);
    batch.assert_clean(&bench);
    assert_eq!(batch.exit_code(), Some(1), "{}", batch.details());
    let report = batch_report(&bench);
    let expected = json!([
        ["leader-in-spite-of-all", "failed"],
        ["container-killed", "passed"]
    ]);
    assert_eq!(results(&report), expected, "{}", batch.details());
    let reason = report["rows"][0]["reason"].as_str().unwrap();
    assert!(
        reason.contains("the etcd member on master1 is the leader"),
        "{reason}"
    );
}

fn parallel_jobs_get_separate_clusters_and_reuse_them(bench: Bench) {
    let scenario = fixture("no-write-is-lost.yaml");
    let again = scenario.to_str().unwrap();
    let batch = bench.run(&scenario, &[again, again, "--jobs", "2"]);
    let runs = Vec::from_iter(
        bench
            .runs()
            .iter()
            .map(|directory| batch.other_run(directory)),
    );
    for run in &runs {
        run.assert(Verdict::Passed).assert_clean(&bench);
    }
    let is_reused = |run: &Finished| run.summary().settings.contains_key("cluster");
    assert_eq!(
        Vec::from_iter(runs.iter().map(is_reused)),
        [false, false, true]
    );
    let first_end = runs[0].events.last().unwrap().wall;
    assert!(runs[1].events[0].wall < first_end, "{}", batch.details());
}

fn explore_writes_scenario_that_reproduces_failure(bench: Bench) {
    let strict = bench.directory().join("strict.yaml");
    let text = "name: strict\ntopology: stacked-3\nalways: [{ api: { error-rate-below: 1% } }]\nsteps: [{ hold: 1s }]";
    std::fs::write(&strict, text).unwrap();
    let explored = bench.quorate(&["explore", strict.to_str().unwrap(), "--for", "1s"]);
    assert_eq!(explored.status.code(), Some(1), "{explored:?}");
    let report = batch_report(&bench);
    let found = report["coverage"]["findings"][0]["scenario"].as_str();
    std::fs::write(&strict, found.unwrap()).unwrap();
    let again = bench.run(&strict, &[]);
    again.assert(Verdict::Failed).assert_clean(&bench);
}
