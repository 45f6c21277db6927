//! Runs one misconfiguration from `tests/misconfigured` on a real cluster. The others are tested by
//! replaying their recordings.

use quorate_model::event::Verdict;
use quorate_scenarios::{Bench, fixture};

crate::case::cases! {
    Verdicts, ThreeMasters: kubelet_pinned_to_one_master_is_diagnosed;
}

fn kubelet_pinned_to_one_master_is_diagnosed(bench: Bench) {
    let run = bench.run(&fixture("kubelet-uses-one-master.yaml"), &[]);
    run.assert(Verdict::Failed)
        .assert_reason(&["master2 has been NotReady"]);
    run.assert_cause("kubelet on master2 reaches the API only through master1");
    run.assert_cause("/etc/kubernetes/kubelet.conf");
    assert!(
        run.summary()
            .stops
            .iter()
            .any(|stop| stop.name == "master2"),
        "{}",
        run.output
    );
}
