//! Runs scenarios that must fail, and checks that the reason names the cause.

use std::time::Duration;

use quorate_model::event::{EventKind, Verdict};
use quorate_model::history::History;
use quorate_scenarios::{Bench, Finished, fixture, host, workspace};

crate::case::cases! {
    Ci, OneMaster: the_users_custom_checks_pass_until_an_open_connection_hangs;
    Ci, Workers: failed_requests_to_an_application_violate_its_error_rate;
    Ci, Separate: an_etcd_machine_that_is_cut_off_gives_stale_reads;
    Verdicts, Workers: a_connection_to_a_pod_on_a_lost_node_hangs_although_new_ones_work;
    Verdicts, DedicatedSmall: a_pod_whose_token_is_rejected_has_no_api;
    Verdicts, OneMaster: an_unexpectedly_acknowledged_write_is_named;
    Lifecycle, DedicatedSmall: controllers_must_work_after_the_last_step;
    Verdicts, OneMaster: a_node_without_dns_is_named;
    Lifecycle, DedicatedLarge: a_dead_master_cannot_be_replaced_while_etcd_still_lists_it;
    Lifecycle, DedicatedLarge: a_restored_snapshot_must_not_reuse_revisions;
    Verdicts, ThreeMasters: a_killed_master_is_named_and_its_journal_is_linked;
    Verdicts, OneMaster: the_last_words_and_the_events_of_pods_that_do_not_run_are_shown;
    Verdicts, ThreeMasters: a_partitioned_etcd_member_is_named;
    Lifecycle, DedicatedLarge: a_client_that_reuses_its_connection_hangs_while_new_clients_reach_another_master;
    Verdicts, Workers: pods_count_again_when_their_machine_is_back;
    Verdicts, Workers: a_statefulset_that_does_not_replace_a_pod_is_explained;
    Verdicts, Separate: two_balancers_with_the_virtual_ip_are_named;
    Verdicts, ThreeMasters: a_tcp_check_sends_requests_to_a_master_without_etcd;
    Verdicts, ThreeMasters: pods_that_cannot_reach_each_other_are_named;
    Verdicts, DedicatedSmall: an_api_server_without_memory_is_named;
    Verdicts, OneMaster: a_missing_etcd_alarm_is_reported;
    Verdicts, OneMaster: the_longest_pause_between_writes_is_reported;
    Verdicts, OneMaster: an_api_server_without_etcd_is_named;
    Verdicts, Workers: pods_on_a_dead_worker_are_named_and_do_not_count;
}

fn assert_fails(bench: &Bench, file: &str, reason: &[&str]) -> Finished {
    let run = bench.run(&fixture(file), &[]);
    run.assert(Verdict::Failed)
        .assert_reason(reason)
        .assert_clean(bench);
    run
}

fn the_users_custom_checks_pass_until_an_open_connection_hangs(bench: Bench) {
    assert_fails(
        &bench,
        "custom-checks/all.yaml",
        &["step 20", "the open connection hangs"],
    );
}

fn failed_requests_to_an_application_violate_its_error_rate(bench: Bench) {
    let reason = ["% of the requests to http://master1:30081/ failed (threshold 1 %)"];
    let run = assert_fails(&bench, "half-of-the-pods.yaml", &reason);
    // The pods on the other worker keep answering.
    let apps = run.summary().apps;
    let web = apps.iter().find(|it| it.name == "http://master1:30081/");
    assert!(
        web.unwrap().requests.longest_outage.as_secs() < 10,
        "{apps:?}"
    );
}

fn an_etcd_machine_that_is_cut_off_gives_stale_reads(bench: Bench) {
    bench
        .run(&fixture("clients/stale.yaml"), &[])
        .assert_known_failure()
        .assert_reason(&["the reader of serializable was", "behind"]);
}

fn a_connection_to_a_pod_on_a_lost_node_hangs_although_new_ones_work(bench: Bench) {
    assert_fails(
        &bench,
        "custom-checks/open-connection-hangs.yaml",
        &["step 5", "the open connection hangs"],
    );
}

fn a_pod_whose_token_is_rejected_has_no_api(bench: Bench) {
    assert_fails(
        &bench,
        "custom-checks/token-rejected.yaml",
        &["the API from a pod on master1", "401"],
    );
}

fn an_unexpectedly_acknowledged_write_is_named(bench: Bench) {
    let run = assert_fails(
        &bench,
        "writes-not-stopped.yaml",
        &[
            "step 2",
            "no write to the API acknowledged",
            "into the step",
        ],
    );
    run.assert_reason(&["write ", " was acknowledged"]);
}

fn controllers_must_work_after_the_last_step(bench: Bench) {
    let mut run = bench.start(&fixture("no-write-is-lost.yaml"), &[]);
    run.wait_for_start("hold for");
    // Quorate did not stop the controller manager, so no fault is active.
    let master = format!("{}-master1", run.label());
    host::output(
        "docker",
        &[
            "exec",
            &master,
            "rm",
            "/etc/kubernetes/manifests/kube-controller-manager.yaml",
        ],
    );
    let run = run.finish();
    let reason = [
        "after the last step",
        "the controller manager on master1 holds the lease, but has not processed a new Service",
    ];
    run.assert(Verdict::Failed)
        .assert_reason(&reason)
        .assert_clean(&bench);
}

/// Hosts that reach only a Debian mirror have no CoreDNS.
fn a_node_without_dns_is_named(bench: Bench) {
    assert_fails(
        &bench,
        "dns-stopped.yaml",
        &[
            "step 4",
            "a pod on master1 cannot look up kubernetes.default.svc: ",
        ],
    );
}

/// Runs a changed copy of a scenario that ships with Quorate.
fn assert_fails_if_changed(
    bench: &Bench,
    name: &str,
    reason: &[&str],
    change: impl FnOnce(&str) -> String,
) {
    let scenario =
        std::fs::read_to_string(workspace().join(format!("scenarios/{name}.yaml"))).unwrap();
    let file = bench.directory().join(format!("{name}.yaml"));
    std::fs::write(&file, change(&scenario)).unwrap();
    let run = bench.run(&file, &[]);
    run.assert(Verdict::Failed)
        .assert_reason(reason)
        .assert_clean(bench);
}

fn a_dead_master_cannot_be_replaced_while_etcd_still_lists_it(bench: Bench) {
    assert_fails_if_changed(
        &bench,
        "replace-dead-master",
        &["join the new machine", "check-etcd"],
        |scenario| {
            let (before, rest) = scenario
                .split_once("  - run:\n      on: etcd-leader")
                .unwrap();
            let (_, after) = rest.split_once("  # The new machine").unwrap();
            format!("{before}  # The new machine{after}")
        },
    );
}

fn a_restored_snapshot_must_not_reuse_revisions(bench: Bench) {
    assert_fails_if_changed(
        &bench,
        "restored-snapshot",
        &[" out of order of "],
        |scenario| {
            let (before, after) = scenario
                .split_once(" --bump-revision 1000000000 --mark-compacted")
                .unwrap();
            format!("{before}{after}")
        },
    );
}

fn a_killed_master_is_named_and_its_journal_is_linked(bench: Bench) {
    let reason = ["step 3", "expect all nodes Ready within 25s", "master2"];
    let run = assert_fails(&bench, "killed-master-still-expected.yaml", &reason);
    assert!(
        !run.reason().contains("master1") && !run.reason().contains("master3"),
        "{}",
        run.details()
    );
    // The journal of the killed machine is part of the evidence, and the report links to it.
    let journal =
        std::fs::read_to_string(run.directory().join("machines/master2/journal.txt")).unwrap();
    assert!(journal.contains("containerd["), "{journal}");
    let page = std::fs::read_to_string(run.directory().join("report.html")).unwrap();
    assert!(
        page.contains("machines&#x2f;master2&#x2f;journal.txt#:~:text="),
        "{}",
        run.details()
    );
    run.assert_cause("kill master2 (step ");
}

fn the_last_words_and_the_events_of_pods_that_do_not_run_are_shown(bench: Bench) {
    let run = assert_fails(&bench, "pods-do-not-start.yaml", &["step 3", "shop"]);
    run.assert_cause("cannot open the database");
    let warnings = run.summary().failure.unwrap().warnings.join("\n");
    for expected in ["Pod without-node: FailedScheduling", "Pod without-image: "] {
        assert!(warnings.contains(expected), "{}", run.details());
    }
}

fn a_partitioned_etcd_member_is_named(bench: Bench) {
    let run = assert_fails(
        &bench,
        "partitioned-member-still-expected.yaml",
        &["step 4", "the etcd member on master3 is unhealthy"],
    );
    assert!(
        !run.reason().contains("member on master1 is unhealthy"),
        "{}",
        run.details()
    );
}

fn a_client_that_reuses_its_connection_hangs_while_new_clients_reach_another_master(bench: Bench) {
    let reason = [
        "the API over a reused connection to master1 was unavailable for",
        "(threshold 20s); last error: no answer within",
    ];
    let run = assert_fails(&bench, "reused-connection-hangs.yaml", &reason);
    run.assert_cause("on-marked-down shutdown-sessions");
    let new = run.summary().api.unwrap();
    assert!(new.longest_outage.as_secs() < 20, "{new:?}");
}

fn pods_count_again_when_their_machine_is_back(bench: Bench) {
    let run = bench.run(&fixture("pods-come-back.yaml"), &[]);
    run.assert(Verdict::Passed).assert_clean(&bench);
    let steps = run.summary().steps;
    // Quorate knows that worker1 is off, although Kubernetes takes 40 s to notice.
    assert!(
        steps[2].duration.unwrap() < Duration::from_secs(20),
        "{}",
        run.details()
    );
    let killed = run
        .events
        .iter()
        .find(|event| matches!(event.what, EventKind::Fault { .. }))
        .unwrap()
        .wall;
    let pods = History::of(&run.events).pods;
    let on_worker1 = pods
        .values()
        .filter(|pod| pod.node.as_deref() == Some("worker1") && !pod.terminating);
    assert!(
        on_worker1.clone().all(|pod| pod.started > Some(killed)),
        "{pods:?}{}",
        run.details()
    );
}

fn a_statefulset_that_does_not_replace_a_pod_is_explained(bench: Bench) {
    let run = assert_fails(&bench, "database-on-a-dead-worker.yaml", &["step 4"]);
    run.assert_cause("a StatefulSet must never run a pod twice");
    let log = std::fs::read_to_string(run.directory().join("logs/finally-1.log")).unwrap();
    assert!(log.contains("cleaned up"), "{log}");
}

fn two_balancers_with_the_virtual_ip_are_named(bench: Bench) {
    let reason = [
        "step 4",
        "balancer1 and balancer2 hold the virtual IP at the same time",
    ];
    assert_fails(&bench, "two-holders.yaml", &reason);
}

fn a_tcp_check_sends_requests_to_a_master_without_etcd(bench: Bench) {
    assert_fails(
        &bench,
        "tcp-check-without-etcd.yaml",
        &["step 4", "the API is unreachable through the load balancer"],
    );
}

fn pods_that_cannot_reach_each_other_are_named(bench: Bench) {
    let run = assert_fails(
        &bench,
        "pods-not-connected.yaml",
        &[
            "step 3",
            "the pods of sh-cgi connected",
            "the pod on master2 cannot reach",
        ],
    );
    let reason = run.reason();
    for pair in [
        "the pod on master1 cannot reach the pod on master3",
        "the pod on master3 cannot reach the pod on master1",
    ] {
        assert!(!reason.contains(pair), "{}", run.details());
    }
}

fn an_api_server_without_memory_is_named(bench: Bench) {
    let run = assert_fails(
        &bench,
        "server-without-memory.yaml",
        &["step 5", "the API server on master1"],
    );
    run.assert_cause("stress-memory master1 leaving 64MiB (step 3");
}

fn a_missing_etcd_alarm_is_reported(bench: Bench) {
    assert_fails(
        &bench,
        "no-alarm.yaml",
        &["step 2", "no etcd member has raised an alarm"],
    );
}

fn the_longest_pause_between_writes_is_reported(bench: Bench) {
    assert_fails(
        &bench,
        "writes-paused.yaml",
        &[
            "no write to the API was acknowledged for ",
            "(threshold 5s); last error: ",
        ],
    );
}

fn an_api_server_without_etcd_is_named(bench: Bench) {
    assert_fails(
        &bench,
        "server-without-etcd.yaml",
        &["step 3", "the API server on master1"],
    );
}

fn pods_on_a_dead_worker_are_named_and_do_not_count(bench: Bench) {
    let reason = [
        "step 3",
        " on worker1 since ",
        "the API still reports them as running",
    ];
    let run = assert_fails(&bench, "pods-on-a-dead-worker.yaml", &reason);
    run.assert_cause("kill worker1 (step ");
    assert_eq!(run.reason().matches("web-").count(), 2, "{}", run.details());
}
