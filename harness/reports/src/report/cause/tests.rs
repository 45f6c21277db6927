//! Tests which cause the report names. Every run in this file fails after 100 s.

use std::assert_matches;

use quorate_model::event::{Crash, EventKind, Phase, Verdict};
use quorate_model::{
    FaultAction, Moment, Object, ScenarioPart, State, Subject, Symptom, SymptomKind,
};
use quorate_steps::fault::testing::action;
use serde_json::json;

use crate::report::Summary;
use crate::report::summary::Failure;
use crate::report::testing::{LogBuilder, Work, wall, work};

fn kill_etcd() -> FaultAction {
    action("kill-service: { service: etcd }")
}

fn stop_etcd() -> FaultAction {
    action("stop-service: { service: etcd }")
}

fn member_down(machine: &str) -> Symptom {
    Symptom::from(SymptomKind::EtcdUnhealthy).with(Subject::machine(machine))
}

fn pods_missing(deployment: &str) -> Symptom {
    Symptom::from(SymptomKind::PodsMissing).with(Subject::workload("Deployment", deployment))
}

fn log(faults: &[(f64, FaultAction, &str)]) -> LogBuilder {
    let mut log = LogBuilder::new("cause");
    for machine in ["master1", "master2", "master3"] {
        log.machine(1.0, machine, State::Running);
    }
    for (at, action, machine) in faults {
        log.fault(*at, action.clone(), machine);
    }
    log
}

/// A container on master2 that ran from 80 s to 82 s, after three restarts.
fn crash(name: &str) -> Crash {
    Crash {
        machine: "master2".into(),
        name: name.to_owned(),
        pod: None,
        started: Some(wall(80.0)),
        since: wall(82.0),
        restarts: Some(3),
        message: format!("{name} panics"),
    }
}

fn pod_crash(name: &str) -> Crash {
    Crash {
        pod: Some(format!("{name}-5d8f-x2x")),
        ..crash(name)
    }
}

fn failed(mut log: LogBuilder, symptom: Symptom) -> Failure {
    log.step(0, "expect something", (60.0, 100.0), Verdict::Failed, "");
    log.end_with(110.0, Verdict::Failed, "", Some(symptom));
    Summary::of(&log.finish()).failure.unwrap()
}

fn failed_with(faults: &[(f64, FaultAction, &str)], crash: Crash, symptom: Symptom) -> Failure {
    let mut log = log(faults);
    if let Some(pod) = &crash.pod {
        let report = json!({ "kind": "pod", "owner": "deployment/shop", "pod": pod, "node": "master2", "phase": "Running", "ready": false, "terminating": false });
        log.add(55.0, serde_json::from_value(report).unwrap());
    }
    log.add(101.0, EventKind::Crash(crash));
    failed(log, symptom)
}

/// Ends the run with an error because the workload does not start.
fn run_error(mut log: LogBuilder) -> Failure {
    let message = Some("shop-5d8f-x2x on master2 is Pending and not ready");
    log.work(&Work {
        verdict: Verdict::Error,
        message,
        ..work(Phase::BringUp, "check the workload", 60.0, 100.0)
    });
    log.end_with(110.0, Verdict::Error, "", Some(pods_missing("shop")));
    Summary::of(&log.finish()).failure.unwrap()
}

/// Returns the cause without the details in parentheses.
fn cause(failure: &Failure) -> Option<&str> {
    let first = failure.diagnosis.findings.first();
    let cause = first
        .map(|finding| &finding.cause)
        .or(failure.after.as_ref());
    cause?.split(" (").next()
}

#[test]
fn crash_loop_after_fault_is_the_cause() {
    let failure = failed_with(
        &[(50.0, kill_etcd(), "master2")],
        crash("etcd"),
        member_down("master2"),
    );
    assert_eq!(cause(&failure), Some("master2: etcd panics"));
    assert_eq!(failure.logs_from.since_start(), 82.0);
    assert!(failure.crashes.is_empty());
}

#[test]
fn etcd_crash_is_not_explained_by_fault_on_another_machine() {
    let failure = failed_with(
        &[(50.0, action("isolate"), "master3")],
        crash("etcd"),
        member_down("master2"),
    );
    assert_eq!(cause(&failure), Some("master2: etcd panics"));
}

#[test]
fn crash_explained_by_fault_is_listed_but_not_the_cause() {
    let active = [(50.0, stop_etcd(), "master2")];
    let reverted = [
        (50.0, stop_etcd(), "master2"),
        (90.0, action("restore"), "master2"),
    ];
    for faults in [&active[..], &reverted] {
        let failure = failed_with(
            faults,
            crash("kube-apiserver"),
            Symptom::from(SymptomKind::ApiUnavailable).with(Subject::machine("master2")),
        );
        assert!(
            cause(&failure).unwrap().starts_with("stop-service etcd"),
            "{failure:?}"
        );
        assert_eq!(failure.crashes, ["master2: kube-apiserver panics"]);
    }
}

#[test]
fn single_exit_or_injected_kill_is_not_a_crash_loop() {
    let once = failed_with(
        &[],
        Crash {
            restarts: Some(0),
            ..crash("etcd")
        },
        member_down("master2"),
    );
    assert_eq!((cause(&once), once.crashes.len()), (None, 0));
    let killed = failed_with(
        &[(82.0, kill_etcd(), "master2")],
        crash("etcd"),
        member_down("master2"),
    );
    assert_eq!(
        (cause(&killed), killed.crashes.len()),
        (Some("kill-service etcd on master2"), 0)
    );
}

#[test]
fn control_plane_crash_before_first_step_is_ignored() {
    let early = Crash {
        started: Some(wall(30.0)),
        since: wall(40.0),
        ..crash("kube-controller-manager")
    };
    let failure = failed_with(&[], early, member_down("master2"));
    assert_eq!((cause(&failure), failure.crashes.len()), (None, 0));
}

#[test]
fn crash_is_the_cause_only_if_related_to_the_symptom() {
    for (crash, symptom, is_cause) in [
        (crash("etcd"), SymptomKind::ApiUnavailable.into(), true),
        (crash("kube-scheduler"), member_down("master1"), false),
        (pod_crash("shop"), pods_missing("shop"), true),
        (pod_crash("shop"), member_down("master2"), false),
    ] {
        let failure = failed_with(&[], crash, symptom);
        assert_eq!(
            (failure.has_cause(), failure.crashes.is_empty()),
            (is_cause, is_cause),
            "{failure:?}"
        );
    }
}

#[test]
fn after_names_the_latest_fault_if_none_is_active() {
    let faults = [(50.0, action("reboot"), "master3")];
    assert_eq!(
        cause(&failed(log(&faults), member_down("master2"))),
        Some("reboot master3")
    );
    assert_eq!(cause(&failed(log(&[]), member_down("master2"))), None);
}

#[test]
fn after_omits_faults_that_were_injected_during_the_outage() {
    for (at, action, expected) in [
        (80.0, action("kill"), Some("kill master1")),
        (80.0, action("reboot"), Some("reboot master1")),
        (90.0, action("kill"), None),
    ] {
        let mut log = log(&[(at, action, "master1")]);
        let invariant = "API outages stay below 20s".to_owned();
        log.add(
            0.0,
            EventKind::InvariantPlanned {
                invariant: invariant.clone(),
                line: 1,
            },
        );
        log.add(
            100.0,
            EventKind::Violation {
                index: 0,
                invariant,
                message: String::new(),
                since: Some(Moment::from_secs(79.9)),
            },
        );
        log.add(
            110.0,
            EventKind::RunEnded {
                verdict: Verdict::Failed,
                reason: String::new(),
                symptom: Some(ScenarioPart::Invariant(0).into()),
                error: None,
            },
        );
        assert_eq!(
            cause(&Summary::of(&log.finish()).failure.unwrap()),
            expected,
            "{at}"
        );
    }
}

#[test]
fn workload_crash_before_first_step_is_the_cause() {
    for (name, expected) in [("shop", Some("master2: shop panics")), ("other", None)] {
        let mut log = log(&[]);
        log.add(101.0, EventKind::Crash(pod_crash(name)));
        assert_eq!(cause(&run_error(log)), expected);
    }
}

#[test]
fn warnings_include_old_events_of_pending_pods() {
    let log = || {
        let mut log = log(&[]);
        for (pod, reason, pending) in [
            ("shop", "Failed", true),
            ("shop", "Solved", false),
            ("db", "NoNode", true),
        ] {
            let object = Object::core("Pod", "default", &format!("{pod}-5d8f-x2x"));
            let message = reason.to_lowercase();
            log.add(
                101.0,
                EventKind::Warning {
                    object,
                    reason: reason.to_owned(),
                    message,
                    since: wall(5.0),
                    pending,
                },
            );
        }
        log
    };
    let shop = "Pod shop-5d8f-x2x: Failed: failed";
    let db = "Pod db-5d8f-x2x: NoNode: nonode";
    assert_eq!(run_error(log()).warnings, [shop]);
    assert_eq!(failed(log(), pods_missing("db")).warnings, [db, shop]);
}

#[test]
fn crash_event_parses_without_optional_fields() {
    let old = r#"{"kind":"crash","machine":"master1","since":"2026-11-23T06:01:51Z","message":"etcd exited"}"#;
    assert_matches!(
        serde_json::from_str(old).unwrap(),
        EventKind::Crash(Crash { restarts: None, .. })
    );
}
