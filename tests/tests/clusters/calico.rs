//! Tests clusters that use Calico, which requires a recent Kubernetes version:
//! `QUORATE_KUBERNETES_VERSION=1.36 cargo nextest run --profile calico`
//!
//! Set `QUORATE_SOURCE` if the default download sites are unreachable.

use quorate_model::event::Verdict;
use quorate_scenarios::{Bench, fixture, workspace};

crate::case::cases! {
    Calico, DedicatedLarge: calico_connects_pods_with_and_without_api;
    Calico, DedicatedLarge: pods_separated_by_network_policy_are_reported;
    Calico, DedicatedLarge: unhealthy_calico_is_an_error_before_first_step;
}

fn calico_connects_pods_with_and_without_api(bench: Bench) {
    let file = workspace().join("scenarios/pods-without-api.yaml");
    let run = bench.run(&file, &["--set", "kubernetes.network-plugin=calico"]);
    run.assert(Verdict::Passed).assert_clean(&bench);
}

fn pods_separated_by_network_policy_are_reported(bench: Bench) {
    let run = bench.run(&fixture("calico-denies.yaml"), &[]);
    let reason = [
        "the pods of sh-cgi connected",
        "the pod on master1 cannot reach",
    ];
    run.assert(Verdict::Failed)
        .assert_reason(&reason)
        .assert_clean(&bench);
}

fn unhealthy_calico_is_an_error_before_first_step(bench: Bench) {
    let run = bench.run(&fixture("calico-unhealthy.yaml"), &[]);
    let reason = ["calico-node", "not ready"];
    run.assert(Verdict::Error)
        .assert_reason(&reason)
        .assert_clean(&bench);
}
