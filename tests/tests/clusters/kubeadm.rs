//! Clusters with the user's own settings for kubeadm.

use quorate_model::event::Verdict;
use quorate_scenarios::{Bench, fixture};

crate::case::cases! {
    Lifecycle, DedicatedSmall: kubeadm_rejects_a_misspelled_field;
    Lifecycle, DedicatedSmall: an_unknown_flag_ends_the_run_with_the_error_of_its_component;
    Ci, Company: a_cluster_has_the_settings_of_a_kubeadm_file;
}

fn kubeadm_rejects_a_misspelled_field(bench: Bench) {
    let run = bench.run(&fixture("kubeadm/unknown-field.yaml"), &[]);
    run.assert(Verdict::Error)
        .assert_reason(&["kubeadm rejects", "unknown field", "maxPodz"])
        .assert_clean(&bench);
    assert!(
        !run.output.contains("initialize the cluster"),
        "{}",
        run.details()
    );
}

fn an_unknown_flag_ends_the_run_with_the_error_of_its_component(bench: Bench) {
    let run = bench.run(&fixture("kubeadm/unknown-flag.yaml"), &[]);
    run.assert(Verdict::Error).assert_clean(&bench);
    assert!(
        run.output.contains("unknown flag: --node-monitor-grace"),
        "{}",
        run.details()
    );
}

fn a_cluster_has_the_settings_of_a_kubeadm_file(bench: Bench) {
    let run = bench.run(&fixture("kubeadm/settings.yaml"), &[]);
    run.assert(Verdict::Passed).assert_clean(&bench);
    let read = |name| std::fs::read_to_string(run.directory().join(name)).unwrap();
    assert!(read("report.json").contains("node-monitor-grace-period"));
    let encryption_key = "MDEyMzQ1Njc4OWFiY2RlZg";
    for report in ["report.json", "report.html"] {
        assert!(!read(report).contains(encryption_key), "{report}");
    }
}
