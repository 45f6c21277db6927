//! Runs batches on real clusters: as a list, as variants, and as an exploration.

use quorate_model::event::Verdict;
use quorate_scenarios::{Bench, Finished, fixture, workspace};
use serde_json::{Value, json};

crate::case::cases! {
    Lifecycle, DedicatedSmall: a_batch_continues_after_a_failed_run;
    Lifecycle, DedicatedLarge: parallel_jobs_get_separate_clusters_and_reuse_them;
    Lifecycle, DedicatedLarge: variants_get_their_own_settings;
    Lifecycle, DedicatedLarge: an_exploration_writes_a_scenario_that_fails_again;
}

/// The page of the newest batch.
fn page(bench: &Bench) -> Value {
    serde_json::from_slice(
        &bench
            .quorate(&["report", "--batch", "--format", "json"])
            .stdout,
    )
    .unwrap()
}

/// The name and the result of each run, the worst first.
fn results(page: &Value) -> Value {
    let rows = page["rows"].as_array().unwrap().iter();
    rows.map(|row| json!([row["name"], row["result"]]))
        .collect()
}

fn a_batch_continues_after_a_failed_run(bench: Bench) {
    let first = fixture("leader-in-spite-of-all.yaml");
    let second = fixture("container-killed.yaml");
    let batch = bench.run(&first, &[second.to_str().unwrap()]);
    batch.assert_clean(&bench);
    assert_eq!(batch.exit_code(), Some(1), "{}", batch.details());
    let page = page(&bench);
    let expected = json!([
        ["leader-in-spite-of-all", "failed"],
        ["container-killed", "passed"]
    ]);
    assert_eq!(results(&page), expected, "{}", batch.details());
    let why = page["rows"][0]["reason"].as_str().unwrap();
    assert!(
        why.contains("the etcd member on master1 is the leader"),
        "{why}"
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

fn variants_get_their_own_settings(bench: Bench) {
    let scenario = workspace().join("examples/settings/master-loses-etcd.yaml");
    let args = ["--vary", "load-balancer.check=tcp,readyz", "-n", "1"];
    bench.run(&scenario, &args).assert_clean(&bench);
    let page = page(&bench);
    let metrics = page["comparison"]["metrics"].as_array().unwrap();
    let failed = metrics
        .iter()
        .find(|it| it["name"] == "api.failed-requests");
    let change = &failed.unwrap()["samples"][1]["change"];
    assert!(change["by"].as_f64().unwrap() < -10.0, "{change}");
    assert_eq!(change["significance"], "unclear", "one run proves nothing");
}

fn an_exploration_writes_a_scenario_that_fails_again(bench: Bench) {
    let strict = bench.directory().join("strict.yaml");
    let text = "name: strict\ntopology: stacked-3\nalways: [{ api: { error-rate-below: 1% } }]\nsteps: [{ hold: 1s }]";
    std::fs::write(&strict, text).unwrap();
    let explored = bench.quorate(&["explore", strict.to_str().unwrap(), "--for", "1s"]);
    assert_eq!(explored.status.code(), Some(1), "{explored:?}");
    let page = page(&bench);
    let found = page["coverage"]["findings"][0]["scenario"].as_str();
    std::fs::write(&strict, found.unwrap()).unwrap();
    let again = bench.run(&strict, &[]);
    again.assert(Verdict::Failed).assert_clean(&bench);
}
