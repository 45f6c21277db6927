//! Clusters with the user's own settings for kubeadm.

use quorate_model::event::Verdict;
use quorate_scenarios::{Bench, fixture};

const QUORATE: &str = env!("CARGO_BIN_EXE_quorate-under-test");

#[test]
fn what_kubernetes_would_refuse_is_refused_before_machines_start() {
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
        let bench = Bench::new(QUORATE);
        let run = bench.run(&fixture(scenario), &["--provider", "docker"]);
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

#[test]
fn a_cluster_has_the_settings_of_a_kubeadm_file() {
    let bench = Bench::new(QUORATE);
    let run = bench.run(&fixture("kubeadm/settings.yaml"), &["--provider", "docker"]);
    run.assert(Verdict::Passed).assert_clean(&bench);
    let report = std::fs::read_to_string(run.folder().join("report.html")).unwrap();
    assert!(report.contains("node-monitor-grace-period: 20s"));
    for secret in ["secret.0000000000000000", "MDEyMzQ1Njc4OWFiY2RlZg"] {
        assert!(!report.contains(secret), "{secret}");
    }
}
