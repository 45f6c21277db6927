//! Runs the PostgreSQL example in `examples/patroni`.

use quorate_model::event::Verdict;
use quorate_scenarios::{Bench, Finished, fixture, workspace};

crate::case::cases! {
    Verdicts, Workers: asynchronous_replication_loses_commits_as_known_failure;
    Lifecycle, DedicatedSmall: synchronous_replication_loses_no_commits;
}

fn run(bench: &Bench, scenario: &str, args: &[&str]) -> Finished {
    let directory = workspace().join("examples/patroni");
    duct::cmd!(directory.join("image.sh")).run().unwrap();
    bench.run(&directory.join(scenario), args)
}

fn asynchronous_replication_loses_commits_as_known_failure(bench: Bench) {
    let topology = fixture("workers-with-patroni.yaml");
    let run = run(
        &bench,
        "asynchronous.yaml",
        &["--topology", topology.to_str().unwrap()],
    );
    run.assert_known_failure().assert_clean(&bench);
}

fn synchronous_replication_loses_no_commits(bench: Bench) {
    let run = run(&bench, "synchronous.yaml", &[]);
    run.assert(Verdict::Passed).assert_clean(&bench);
}
