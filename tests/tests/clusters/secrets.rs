//! Plants a secret in each kind of input, and searches everything that Quorate stores or prints.

use quorate_model::event::Verdict;
use quorate_scenarios::{Bench, fixture, canary};

crate::case::cases! {
    Ci, Company, Helm: no_secret_is_in_the_evidence_however_a_run_ends;
}

fn no_secret_is_in_the_evidence_however_a_run_ends(bench: Bench) {
    canary::assert_not_in("the output", &bench.output_of_up());
    for (name, verdict) in [
        ("passes", Verdict::Passed),
        ("fails", Verdict::Failed),
        ("breaks", Verdict::Error),
    ] {
        let scenario = fixture(&format!("secrets/{name}.yaml"));
        let run = bench.run(&scenario, &[]);
        run.assert(verdict);
        assert!(
            verdict == Verdict::Passed || run.reason().contains("(secret)"),
            "{}",
            run.details()
        );
        canary::assert_not_in("the output", &run.output);
    }
    // Until then, the directory of its first run has the credentials of the cluster.
    bench.down();
    bench
        .runs()
        .iter()
        .for_each(|it| canary::assert_not_below(it));
}
