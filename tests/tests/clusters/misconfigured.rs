//! One of the mistakes in `bugs/misconfigured`, on a real cluster. The others are replayed from their evidence.

use quorate_model::event::Verdict;
use quorate_scenarios::{Bench, fixture};

crate::case::cases! {
    Verdicts, ThreeMasters: a_kubelet_that_depends_on_one_master_is_found_and_named;
}

fn a_kubelet_that_depends_on_one_master_is_found_and_named(bench: Bench) {
    let run = bench.run(&fixture("kubelet-uses-one-master.yaml"), &[]);
    run.assert(Verdict::Failed)
        .assert_reason(&["master2 has been NotReady"]);
    run.assert_cause("kubelet on master2 reaches the API only through master1");
    run.assert_cause("/etc/kubernetes/kubelet.conf");
    assert!(
        run.summary().stops.iter().any(|it| it.name == "master2"),
        "{}",
        run.output
    );
}
