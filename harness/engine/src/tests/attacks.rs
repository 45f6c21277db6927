//! Scenarios that were written to get a wrong verdict. Each test asserts the right one.

use quorate_model::event::Verdict::{Error, Failed, Passed};
use quorate_model::history::History;

use super::fake_cluster::Anomaly::*;
use super::{assert_verdict, events, play, scenario};

const EVER: f64 = f64::MAX;
/// A time before the health check.
const BEFORE: f64 = -1.0;

#[test]
fn a_watch_has_a_gap_while_the_api_is_frozen() {
    let text = "always: [{ watch: { outage-below: 5s } }]\nsteps: [{ hold: 60s }]";
    assert_verdict(
        text,
        &[(5.0..45.0, ApiFrozen)],
        Failed,
        "delivered nothing for",
    );
    assert_verdict(text, &[(5.0..8.0, ApiFrozen)], Passed, "");
}

#[test]
fn a_power_cut_excuses_a_client_only_while_it_lasts() {
    let text = "
        always: [{ api: { from: worker1, outage-below: 5s } }]
        steps: [{ hold: 2s }, { kill: worker1 }, { hold: 1s }, { start: worker1 }, { hold: 2m }]";
    assert_verdict(
        text,
        &[(2.5..110.0, ScriptsFail), (30.0..90.0, ApiDown)],
        Error,
        "nsenter",
    );
}

#[test]
fn a_power_cut_at_the_end_does_not_excuse_the_time_before_it() {
    let text = "always: [{ api: { from: worker1, outage-below: 5s } }]\nsteps: [{ hold: 2m }, { kill: worker1 }]";
    assert_verdict(
        text,
        &[(5.0..EVER, ScriptsFail), (30.0..90.0, ApiDown)],
        Error,
        "nsenter",
    );
}

#[test]
fn a_master_is_not_left_out_because_four_requests_went_to_others() {
    for master in ["master1", "master2", "master3", "master4", "master5"] {
        let text = format!(
            "topology: stacked-5\nsteps: [{{ expect: {{ not: {{ api: {{ is: balanced, on: {master} }} }}, within: 30s }} }}]"
        );
        assert_verdict(&text, &[], Failed, "");
    }
}

#[test]
fn a_healthy_balancer_stays_balanced() {
    for master in ["master1", "master2", "master3", "master4", "master5"] {
        let text = format!(
            "topology: stacked-5\nsteps: [{{ hold: {{ api: {{ is: balanced, on: {master} }}, for: 5s }} }}]"
        );
        assert_verdict(&text, &[], Passed, "");
    }
}

#[test]
fn a_frozen_api_is_the_fault_of_the_cluster_even_with_a_short_limit() {
    for check in ["api: reachable", "writes: acknowledged", "nodes: ready"] {
        let text = format!("steps: [{{ hold: 1s }}, {{ expect: {{ {check}, within: 2s }} }}]");
        assert_verdict(&text, &[(0.5..EVER, ApiFrozen)], Failed, "");
    }
}

#[test]
fn no_command_brings_up_the_api_for_pods() {
    let text = "
        always: [{ api: { from: worker1, outage-below: 5s } }]
        steps: [{ run: { command: sleep 60, within: 2m } }]";
    let summary = play(
        &scenario(text).unwrap(),
        &[(BEFORE..50.0, ScriptsFail), (10.0..40.0, ApiDown)],
    );
    assert_ne!(summary.verdict, Passed);
}

#[test]
fn a_short_stall_does_not_hide_an_outage() {
    let text = "always: [{ api: { outage-below: 2s } }]\nsteps: [{ hold: 20s }]";
    assert_verdict(text, &[(5.0..8.0, ApiFrozen)], Failed, "");
    let summary = play(
        &scenario(text).unwrap(),
        &[(5.0..8.0, ApiFrozen), (5.4..6.5, Stall)],
    );
    assert_ne!(summary.verdict, Passed);
}

#[test]
fn a_blind_spot_that_is_longer_than_the_limit_is_not_ignored() {
    let text = "always: [{ api: { from: worker1, connection: new, outage-below: 1s } }]\nsteps: [{ hold: 20s }]";
    assert_verdict(
        text,
        &[(5.0..6.6, ScriptsFail), (5.0..6.6, ApiDown)],
        Error,
        "nsenter",
    );
}

#[test]
fn a_stall_of_the_host_is_no_gap_of_the_watch() {
    let text = "always: [{ watch: { outage-below: 5s } }]\nsteps: [{ hold: 30s }]";
    let summary = play(
        &scenario(text).unwrap(),
        &[(4.5..5.5, WatchStalls), (5.0..12.0, Stall)],
    );
    assert_ne!(summary.verdict, Failed, "{}", summary.reason);
}

#[test]
fn pods_on_a_machine_that_is_seen_to_be_frozen_do_not_run() {
    let text = "always: [{ deployment: web, pods: 4 }]\nsteps: [{ pause: workers }, { hold: 15s }, { restore: workers }]";
    assert_verdict(text, &[], Failed, "");
}

#[test]
fn containerd_is_the_same_as_a_unit_and_as_a_service() {
    for fault in [
        "stop-service: { service: containerd, on: worker1 }",
        "stop-service: { service: containerd, on: worker1 }",
    ] {
        let text = format!(
            "steps: [{{ {fault} }}, {{ expect: {{ deployment: web, pods: 4, within: 28s }} }}]"
        );
        assert_verdict(&text, &[], Failed, "nobody has heard from");
    }
}

#[test]
fn a_stall_does_not_use_up_the_time_of_expect() {
    // The check is true only while Quorate does not run.
    let text = "steps: [{ expect: { node: worker1, is: not-ready, within: 30s } }]";
    assert_verdict(
        text,
        &[(2.0..28.0, Stall), (5.0..25.0, NotReady("worker1"))],
        Error,
        "",
    );
}

#[test]
fn a_client_is_not_waiting_while_its_own_machine_is_paused() {
    let text = "
        always: [{ api: { from: worker1, outage-below: 5s } }]
        steps: [{ hold: 5s }, { pause: worker1 }, { hold: 3s }, { restore: worker1 }, { hold: 10s }]";
    // Its requests hang for 3 s before the pause, and during the pause.
    assert_verdict(text, &[(2.0..8.0, ApiFrozen)], Passed, "");
}

#[test]
fn pausing_a_client_does_not_cut_its_outage_in_two() {
    let text = "
        always: [{ tcp: { address: 'master1:80', from: worker1, outage-below: 8s } }]
        steps: [{ hold: 7s }, { pause: worker1 }, { hold: 5s }, { restore: worker1 }, { hold: 9s }]";
    let summary = assert_verdict(text, &[(1.0..18.0, AppDown)], Failed, "(limit 8s)");
    let measurement = summary.always[0].result.measurement.as_ref().unwrap();
    assert_eq!(
        quorate_model::seconds::of(summary.apps[0].requests.longest_outage),
        measurement.value
    );
}

#[test]
fn a_silent_kubelet_does_not_prove_that_nothing_has_crashed() {
    let text = "
        always: [{ containers: { none-crashed: true } }]
        steps: [{ stop-service: { service: kubelet, on: worker1 } }]";
    assert_verdict(text, &[], Failed, "nobody has heard from worker1");
}

#[test]
fn all_times_in_a_verdict_count_from_the_first_step() {
    let text = "steps: [{ hold: { nodes: ready, for: 1m } }]";
    let summary = assert_verdict(
        text,
        &[(20.0..EVER, NotReady("worker1"))],
        Failed,
        "NotReady since 20.",
    );
    assert_eq!(
        summary.clock().seconds(summary.failure.unwrap().at).round(),
        20.0
    );
}

#[test]
fn a_cable_of_other_machines_is_no_local_fault() {
    let scenario = |during| {
        format!(
            "always: [{{ api: {{ from: worker1, outage-below: 5s }}, except: {{ during: {during}, plus: 20s }} }}]
steps: [{{ hold: 2s }}, {{ isolate: [master1, master2] }}, {{ hold: 20s }}, {{ restore: [master1, master2] }}]"
        )
    };
    let outage = [(3.0..15.0, ApiDown)];
    assert_verdict(&scenario("local-fault"), &outage, Failed, "");
    assert_verdict(&scenario("cut-off"), &outage, Passed, "");
}

#[test]
fn a_check_does_not_count_the_time_in_which_a_client_was_off() {
    let text = "
        always: [{ api: { from: workers, is: reachable } }]
        steps: [{ hold: 2s }, { kill: worker1 }, { hold: 1m }, { start: worker1 }, { hold: 10s }]";
    assert_verdict(text, &[], Passed, "");
}

#[test]
fn a_fault_in_pods_does_not_excuse_a_client_on_their_node() {
    let scenario = |fault| {
        format!(
            "always: [{{ api: {{ from: worker1, outage-below: 5s }}, except: {{ during: local-fault, plus: 20s }} }}]
steps: [{{ hold: 2s }}, {{ {fault} }}, {{ hold: 30s }}]"
        )
    };
    let outage = [(3.0..15.0, ApiDown)];
    assert_verdict(
        &scenario("delete-pod: { pods: app=web, on: worker1 }"),
        &outage,
        Failed,
        "",
    );
    assert_verdict(
        &scenario("kill-process: { name: web, on: worker1 }"),
        &outage,
        Passed,
        "",
    );
}

#[test]
fn a_fault_in_pods_does_not_hide_their_worker_from_worker_of() {
    let text = "steps: [{ pause: { pods: app=agent, on: workers } }, { drain: worker-of web }]";
    let summary = assert_verdict(text, &[], Passed, "");
    assert_eq!(summary.faults.last().unwrap().machine, "worker1");
}

/// The machines of all choices in these steps.
fn selections(steps: &str) -> Vec<Vec<String>> {
    let events = events(&scenario(&format!("steps: [{steps}]")).unwrap(), &[]);
    let selections = History::of(&events).selections.into_iter();
    selections.map(|it| it.machines).collect()
}

#[test]
fn the_sides_of_a_partition_do_not_overlap_by_chance() {
    for sides in [
        "on: minority, from: majority",
        "on: one-worker, from: one-worker",
        "on: majority, from: etcd-leader",
        "on: etcd-leader, from: majority",
    ] {
        let round =
            format!("{{ partition: {{ {sides} }} }}, {{ restore: chosen }}, {{ hold: 5s }}, ");
        let selections = selections(&round.repeat(3));
        assert_eq!(selections.len(), 6, "{sides}");
        for pair in selections.chunks(2) {
            assert!(
                pair[0].iter().all(|it| !pair[1].contains(it)),
                "{sides}: {pair:?}"
            );
        }
    }
}

#[test]
fn no_master_gets_two_turns_because_another_was_skipped() {
    let steps =
        "{ slow: { on: master1, rate: 1mbit } }, { reboot: next-master }, { reboot: next-master }";
    assert_eq!(selections(steps), [["master2"], ["master3"]]);
}

#[test]
fn a_client_on_a_worker_gets_time_for_a_request_after_its_power_cut() {
    let text = "
        topology: stacked-3-local-balancers
        always: [api: reachable, api: { outage-below: 1m }]
        steps: [{ kill: worker1 }, { hold: 40s }, { start: worker1 }, { hold: 5s }]";
    assert_verdict(text, &[], Passed, "");
}

#[test]
fn the_cluster_is_not_to_blame_if_the_only_client_of_a_check_is_off() {
    let text = "
        always: [api: { is: reachable, from: worker1 }]
        steps: [{ kill: worker1 }, { hold: 40s }]";
    assert_verdict(text, &[], Error, "worker1 is down");
}

#[test]
fn the_cluster_is_to_blame_if_no_new_primary_can_be_chosen() {
    let text = "steps: [{ kill: node-of role=primary as old }, { pause: node-of role=primary }]";
    assert_verdict(text, &[], Failed, "cannot choose");
}

#[test]
fn restoring_chosen_pods_spares_the_fault_of_another_choice_on_their_node() {
    let text = "
        steps:
          - slow: { on: node-of role=primary as node, rate: 100mbit }
          - pause: { pods: role=primary }
          - restore: chosen
          - hold: 5s
          - restore: node";
    assert_verdict(text, &[], Passed, "");
}

#[test]
fn repairs_ignores_the_faults_of_another_choice_on_the_same_node() {
    let text = |repaired| {
        format!(
            "
        steps:
          - stop-service: {{ on: node-of role=primary as node, service: kubelet }}
          - pause: {{ pods: role=primary }}
          - restore: node
          - run: {{ command: 'true', repairs: {repaired} }}"
        )
    };
    assert_verdict(&text("node"), &[], Passed, "");
    assert_verdict(&text("chosen"), &[], Failed, "not repaired");
    let on_selector = text("chosen, on: node-of role=primary");
    assert_verdict(
        &on_selector.replace("pause", "isolate"),
        &[],
        Failed,
        "not repaired",
    );
}
