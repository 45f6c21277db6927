//! Plants a secret in each kind of input, then searches everything that Quorate stores or prints.

use quorate_model::event::Verdict;
use quorate_scenarios::{Bench, canary, fixture};

crate::case::cases! {
    Ci, Company, Helm: secrets_never_leak_regardless_of_verdict;
}

fn secrets_never_leak_regardless_of_verdict(bench: Bench) {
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
    // While the cluster is up, its credentials are in the directory of the run that built it.
    bench.down();
    bench
        .runs()
        .iter()
        .for_each(|run| canary::assert_not_below(run));
}
