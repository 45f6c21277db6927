//! Clusters with the user's own settings for kubeadm.

use quorate_model::event::Verdict;
use quorate_scenarios::{Bench, fixture};

crate::case::cases! {
    Ci, OwnSmall: what_kubernetes_would_refuse_is_refused_before_machines_start;
    Ci, Company: a_cluster_has_the_settings_of_a_kubeadm_file;
}

fn what_kubernetes_would_refuse_is_refused_before_machines_start(bench: Bench) {
    for (scenario, reason) in [
        (
            "kubeadm/unknown-flag.yaml",
            [
                "unknown-flag.yaml:11:11",
                "unknown flag: --node-monitor-grace",
            ],
        ),
        ("kubeadm/bad-file.yaml", ["bad-policy.yaml:4", "Everything"]),
    ] {
        let run = bench.run(&fixture(scenario), &[]);
        run.assert(Verdict::Broken)
            .assert_reason(&reason)
            .assert_clean(&bench);
        assert!(
            !run.output.contains("start the machines"),
            "{}",
            run.details()
        );
    }
}

fn a_cluster_has_the_settings_of_a_kubeadm_file(bench: Bench) {
    let run = bench.run(&fixture("kubeadm/settings.yaml"), &[]);
    run.assert(Verdict::Passed).assert_clean(&bench);
    let report = std::fs::read_to_string(run.folder().join("report.html")).unwrap();
    assert!(report.contains("node-monitor-grace-period: 20s"));
    for secret in ["secret.0000000000000000", "MDEyMzQ1Njc4OWFiY2RlZg"] {
        assert!(!report.contains(secret), "{secret}");
    }
}
