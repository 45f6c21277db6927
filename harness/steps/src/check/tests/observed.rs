//! Tests the checks and thresholds that use the API writer, the watch, and direct queries of etcd
//! members and API servers.

use std::time::Duration;

use quorate_model::event::StreamState::{Cut, Delivering};
use quorate_model::event::{Etcd, ProbeResult, Readyz, Silence, StreamState, WritesAudit};
use quorate_model::history::History;
use quorate_model::{ClientId, Destination, Moment, Probe, Service};
use quorate_syntax::percentage::Percentage;
use serde_json::json;

use super::*;
use crate::check::PodsConnected;
use crate::fault::testing::action;

impl HistoryBuilder {
    pub(super) fn write(self, seq: u64, sent: f64, done: f64, acknowledged: bool) -> Self {
        let error = (!acknowledged).then(|| "etcdserver: request timed out".to_owned());
        let object = format!("w-{seq}");
        let revision = acknowledged.then_some(seq);
        let latency_ms = (done - sent) * 1000.0;
        self.add(
            done,
            EventKind::Write {
                seq,
                object,
                acknowledged,
                revision,
                latency_ms,
                error,
            },
        )
    }

    pub(super) fn audit(
        self,
        at: f64,
        acknowledged: usize,
        [lost, out_of_order, leftover]: [usize; 3],
    ) -> Self {
        let server = "master1".to_owned();
        let last = 9;
        let examples = vec!["write 3".to_owned()];
        let audit = WritesAudit {
            server,
            acknowledged,
            last,
            lost,
            out_of_order,
            leftover,
            examples,
            ..WritesAudit::default()
        };
        self.add(at, EventKind::WritesAudit(audit))
    }

    pub(super) fn stream(
        self,
        at: f64,
        state: StreamState,
        gap: f64,
        missed: u64,
        repeated: u64,
    ) -> Self {
        let error = (state == Cut).then(|| "connection reset".to_owned());
        self.add(
            at,
            EventKind::Stream {
                state,
                gap: Duration::from_secs_f64(gap),
                revision: 1,
                delivered: 1,
                missed,
                repeated,
                relisted: 0,
                error,
            },
        )
    }

    pub(super) fn readyz(self, at: f64, machine: &str, error: Option<&str>) -> Self {
        let machine = machine.into();
        let ready = error.is_none();
        let error = error.map(str::to_owned);
        self.add(
            at,
            EventKind::Readyz(Readyz {
                machine,
                ready,
                status: None,
                error,
            }),
        )
    }

    fn leads(self, at: f64, component: &str, machine: Option<&str>) -> Self {
        let component = component.to_owned();
        let machine = machine.map(Into::into);
        self.add(
            at,
            EventKind::ComponentLease {
                component,
                machine,
                holder: String::new(),
                transitions: 1,
                acquired: None,
            },
        )
    }

    fn alarm(self, at: f64, machine: &str, alarm: &str) -> Self {
        let what = EventKind::Etcd(Etcd {
            machine: machine.into(),
            healthy: false,
            member: Some("a".to_owned()),
            leader: Some("1".to_owned()),
            members: Some(3),
            term: Some(2),
            revision: Some(9),
            alarms: vec![alarm.to_owned()],
            error: Some(format!("memberID:10 alarm:{alarm}")),
            silence: None,
        });
        self.add(at, what)
    }
}

/// Returns true if a threshold has enough requests to be evaluated.
fn is_evaluated(invariant: &Invariant, history: &History, since: f64) -> bool {
    super::history_builder::with_threshold(
        invariant,
        history,
        since,
        Moment::from_secs(since),
        |threshold| threshold.require_final_observation().is_ok(),
    )
}

fn violated(invariant: &Invariant, builder: &HistoryBuilder, since: f64) -> Option<String> {
    violation(invariant, &cluster(), &builder.0, since)
}

#[test]
fn etcd_healthy_compares_hashes_at_one_revision() {
    let check = Check::new(EtcdIs::Healthy { members: 3 });
    let polled = |builder: HistoryBuilder, at| {
        MASTERS.iter().fold(builder, |builder, name| {
            builder.etcd(at, name, Ok(("1", 3)))
        })
    };
    let builder = polled(HistoryBuilder::healthy(), 11.0);
    let reason = builder.assert_unknown(&check, 10.5, Obstacle::TooEarly, &[]);
    insta::assert_snapshot!(reason, @"the data of the etcd members has not been checked since the step began");
    let all = [("master1", 7), ("master2", 7), ("master3", 7)];
    builder.clone().hashes(11.5, &all).assert_true(&check, 10.5);

    let reason =
        builder
            .clone()
            .hashes(11.5, &all[..2])
            .assert_false(&check, 10.5, &["master3", "100"]);
    insta::assert_snapshot!(reason, @"the etcd member on master3 lags behind: it has not reached revision 100");
    let reason = builder.clone().hashes(11.5, &all[1..]).assert_unknown(
        &!check.clone(),
        10.5,
        Obstacle::Cluster,
        &["master1"],
    );
    insta::assert_snapshot!(reason, @"the etcd member on master1 has not sent its hash for revision 100");
    let differs = [("master1", 7), ("master2", 7), ("master3", 255)];
    let words = ["100", "master1 00000007", "master3 000000ff"];
    builder
        .clone()
        .hashes(11.5, &differs)
        .assert_false(&check, 10.5, &words);
    builder
        .alarm(12.0, "master2", "NOSPACE")
        .assert_false(&check, 10.5, &["master2", "NOSPACE"]);
}

#[test]
fn etcd_leaderless_requires_all_members_without_leader() {
    let check = Check::new(EtcdIs::Leaderless);
    HistoryBuilder::healthy().assert_false(&check, 10.0, &["master1", " 1", "master3"]);
    let mut builder = MASTERS
        .iter()
        .fold(HistoryBuilder::healthy(), |builder, name| {
            builder.etcd(10.2, name, Err("refused"))
        });
    for (at, master) in [(11.0, "master1"), (12.0, "master2"), (13.0, "master3")] {
        builder.assert_unknown(&check, 10.5, Obstacle::TooEarly, &[master]);
        builder = builder.etcd(at, master, Err("refused"));
    }
    builder.assert_true(&check, 10.5);
    builder
        .clone()
        .silent(14.0, "master2", Silence::Unresponsive)
        .assert_unknown(&check, 10.5, Obstacle::Cluster, &["master2"]);
    let unreached = builder
        .clone()
        .silent(14.0, "master2", Silence::Unreachable);
    unreached.assert_unknown(&check, 10.5, Obstacle::Quorate, &["master2"]);
    unreached
        .machine(14.0, "master2", State::Paused)
        .assert_true(&check, 10.5);
    builder
        .etcd(14.0, "master2", Ok(("2", 3)))
        .assert_false(&check, 10.5, &["master2", " 2"]);
}

#[test]
fn etcd_healthy_is_false_only_if_too_few_members_can_be_healthy() {
    let unhealthy = |members| !Check::new(EtcdIs::Healthy { members });
    let unreached = HistoryBuilder::healthy().silent(11.0, "master3", Silence::Unreachable);
    unreached.assert_unknown(&unhealthy(3), 10.0, Obstacle::Quorate, &["master3"]);
    unreached
        .clone()
        .silent(11.0, "master2", Silence::Unresponsive)
        .assert_true(&unhealthy(3), 10.0);
    // The member on master2 was removed.
    let two = unreached
        .etcd(11.0, "master1", Ok(("1", 2)))
        .silent(11.0, "master2", Silence::Down);
    two.assert_unknown(&unhealthy(2), 10.0, Obstacle::Quorate, &["master3"]);
    two.etcd(12.0, "master3", Ok(("1", 2)))
        .assert_true(&Check::new(EtcdIs::Healthy { members: 2 }), 10.0);
}

#[test]
fn etcd_alarmed_needs_one_reporting_member() {
    let check = Check::new(EtcdIs::Alarmed);
    let reason = HistoryBuilder::healthy().assert_false(&check, 10.0, &[]);
    insta::assert_snapshot!(reason, @"no etcd member has raised an alarm");
    HistoryBuilder::healthy().assert_unknown(&check, 10.5, Obstacle::TooEarly, &[]);
    HistoryBuilder::healthy()
        .alarm(11.0, "master3", "NOSPACE")
        .assert_true(&check, 10.5);
    let silent = MASTERS
        .iter()
        .fold(HistoryBuilder::healthy(), |builder, name| {
            builder.etcd(11.0, name, Err("no answer within 2s"))
        });
    let reason = silent.assert_unknown(&check, 10.5, Obstacle::Cluster, &[]);
    insta::assert_snapshot!(reason, @"no etcd member with a leader responds, so the alarms are unknown");
}

#[test]
fn api_server_readiness_follows_readyz() {
    let is = |ready| {
        Check::new(ApiIs::Ready {
            on: StepTarget::Machines(vec!["master1".into(), "master2".into()]),
            ready,
        })
    };
    let builder = HistoryBuilder::default().readyz(10.0, "master1", None);
    builder.assert_unknown(&is(true), 9.0, Obstacle::TooEarly, &["master2"]);
    let builder = builder.readyz(11.0, "master2", Some("HTTP status 500: etcd"));
    builder.assert_false(
        &is(true),
        9.0,
        &["HTTP status 500: etcd", "master2", "11.0"],
    );
    builder.assert_false(&is(false), 9.0, &["master1"]);
    builder
        .clone()
        .readyz(12.0, "master2", None)
        .assert_true(&is(true), 9.0);
    let fault = builder
        .clone()
        .fault(11.5, 11.5, action("kill"), "master3")
        .readyz(12.0, "master2", None);
    fault.assert_unknown(&is(true), 9.0, Obstacle::TooEarly, &["master1"]);
    fault.assert_unknown(&is(false), 9.0, Obstacle::TooEarly, &["master1"]);
    fault.write(1, 17.0, 17.1, true).assert_true(&is(true), 9.0);
    builder
        .clone()
        .readyz(12.0, "master1", Some("refused"))
        .assert_true(&is(false), 9.0);
    builder.assert_unknown(
        &Check::new(ApiIs::Ready {
            on: StepTarget::Chosen(None),
            ready: true,
        }),
        9.0,
        Obstacle::Quorate,
        &[],
    );
}

#[test]
fn writes_acknowledged_uses_latest_write_of_step() {
    let check = Check::new(WritesAre::Acknowledged);
    let builder = HistoryBuilder::default().write(1, 9.0, 11.0, true);
    let reason = builder.assert_unknown(&check, 10.0, Obstacle::TooEarly, &[]);
    insta::assert_snapshot!(reason, @"no write to the API has finished since the step began");
    let builder = builder.write(2, 11.0, 11.5, true);
    builder.assert_true(&check, 10.0);
    builder.write(3, 12.0, 13.0, false).assert_false(
        &check,
        10.0,
        &["etcdserver: request timed out"],
    );
}

#[test]
fn writes_stopped_fails_on_single_acknowledged_write() {
    let check = Check::new(WritesAre::Stopped);
    let builder = HistoryBuilder::default().write(1, 9.0, 10.5, true);
    builder.assert_unknown(&check, 10.0, Obstacle::TooEarly, &[]);
    let builder = builder.write(2, 10.5, 12.0, false);
    let reason = builder.assert_unknown(&check, 10.0, Obstacle::TooEarly, &["1.5"]);
    insta::assert_snapshot!(reason, @"writes have been attempted for only 1.5 s since the step began, but `stopped` requires 2 s");
    let builder = builder.write(3, 12.0, 12.6, false);
    builder.assert_true(&check, 10.0);
    let acknowledged = builder
        .write(4, 13.0, 13.1, true)
        .write(5, 13.2, 14.0, false);
    acknowledged.assert_false(&check, 10.0, &["3.1"]);
    // An `expect` can wait for writes to stop.
    acknowledged
        .write(6, 14.0, 20.0, false)
        .assert_true(&check, 10.0);
    let late = HistoryBuilder::default()
        .write(1, 9.0, 15.0, true)
        .write(2, 15.0, 15.1, false);
    late.assert_false(&check, 10.0, &["5.0"]);
}

#[test]
fn none_lost_requires_complete_audit() {
    let none_lost = Invariant::WritesNoneLost(Traffic::API_WRITES);
    let evaluated = |builder: &HistoryBuilder| none_lost.was_observed(builder, 0.0).is_ok();
    let builder = HistoryBuilder::default()
        .write(1, 9.0, 9.1, true)
        .write(2, 9.5, 9.6, true);
    assert!(!evaluated(&builder));
    let part = builder.clone().audit(11.0, 1, [0; 3]);
    assert!(
        !evaluated(&part),
        "the audit did not cover all acknowledged writes"
    );
    let all = part.audit(12.0, 2, [0; 3]);
    assert!(evaluated(&all) && final_violation(&none_lost, &all.0, 0.0).is_none());
    let mut messages = Vec::new();
    for wrong in [[1, 0, 0], [0, 2, 0], [1, 2, 0], [0, 0, 1], [1, 0, 3]] {
        let builder = builder.clone().audit(12.0, 2, wrong);
        assert_eq!(
            violated(&none_lost, &builder, 0.0),
            None,
            "a step may wait for the writes"
        );
        messages.push(final_violation(&none_lost, &builder.0, 0.0).unwrap());
    }
    insta::assert_snapshot!(messages.join("\n"), @"
    1 lost of 2 acknowledged writes to the API (write 3)
    2 out of order of 2 acknowledged writes to the API (write 3)
    1 lost, 2 out of order of 2 acknowledged writes to the API (write 3)
    1 write from after the snapshot is still present (write 3)
    1 lost of 2 acknowledged writes to the API; 3 writes from after the snapshot are still present (write 3)
    ");
}

#[test]
fn lease_moved_compares_with_holder_before_fault() {
    let check = Check::new(LeaseMoved {
        component: Service::KubeScheduler,
    });
    let builder = HistoryBuilder::healthy().leads(10.0, "kube-scheduler", Some("master2"));
    let reason = builder.assert_unknown(&check, 10.0, Obstacle::Quorate, &[]);
    insta::assert_snapshot!(reason, @"no fault has been injected yet, so the lease of kube-scheduler had no reason to move");
    let reason = builder.assert_unknown(&check, 10.5, Obstacle::TooEarly, &[]);
    insta::assert_snapshot!(reason, @"the API has not listed component leases since the step began: no response yet");
    // Another machine may take the lease while the fault is being injected.
    let meanwhile = builder
        .clone()
        .leads(20.2, "kube-scheduler", Some("master3"))
        .fault(20.0, 20.5, action("stop"), "master2");
    meanwhile.listed(21.0).assert_true(&check, 20.5);
    let killed = builder
        .fault(20.0, 20.5, action("kill"), "master2")
        .listed(21.0);
    let reason = killed.assert_false(&check, 20.5, &["master2", "kube-scheduler"]);
    insta::assert_snapshot!(reason, @"master2 still holds the lease of kube-scheduler, as before `kill`");
    let reason = killed
        .clone()
        .leads(22.0, "kube-scheduler", None)
        .assert_false(&check, 20.5, &[]);
    insta::assert_snapshot!(reason, @"the lease of kube-scheduler has no holder");
    let moved = killed
        .leads(40.0, "kube-scheduler", Some("master3"))
        .listed(40.0);
    moved.assert_true(&check, 20.5);
    // A revert is not a fault, so the lease does not have to move again.
    moved
        .fault(50.0, 51.0, action("start"), "master2")
        .assert_true(&check, 20.5);
    let unobserved = HistoryBuilder::healthy()
        .fault(20.0, 20.5, action("kill"), "master2")
        .leads(21.0, "kube-scheduler", Some("master1"));
    let reason = unobserved.assert_unknown(&check, 10.0, Obstacle::Quorate, &["kube-scheduler"]);
    insta::assert_snapshot!(reason, @"the holder of the lease of kube-scheduler before `kill` is unknown");
}

#[test]
fn active_check_uses_latest_test_of_step() {
    let connected = |port| {
        Check::new(PodsConnected {
            of: "sh-cgi".into(),
            port,
        })
    };
    let test = |builder: HistoryBuilder, began, evaluation| {
        let check = connected(8080).to_string();
        let found = json!({ "machines": ["master1"] });
        builder.add(
            began + 3.0,
            EventKind::ProbeResult(ProbeResult {
                id: connected(8080).spec().probe_id.unwrap(),
                check,
                began: Moment::from_secs(began),
                evaluation,
                found,
            }),
        )
    };
    let builder = test(HistoryBuilder::default(), 9.0, Evaluation::True);
    builder.assert_true(&connected(8080), 9.0);
    let reason = builder.assert_unknown(&connected(8080), 10.0, Obstacle::TooEarly, &[]);
    insta::assert_snapshot!(reason, @"`the pods of sh-cgi connected` has not been checked since the step began");
    let reason = builder.assert_unknown(&connected(80), 9.0, Obstacle::TooEarly, &[]);
    insta::assert_snapshot!(reason, @"`the pods of sh-cgi connected on port 80` has not been checked since the step began");
    test(builder.clone(), 11.0, Evaluation::fails("timed out")).assert_false(
        &connected(8080),
        10.0,
        &["timed out"],
    );
    let unknown = test(
        builder,
        11.0,
        Evaluation::unknown(Obstacle::Cluster, "no answer"),
    );
    unknown.assert_unknown(&!connected(8080), 10.0, Obstacle::Cluster, &["no answer"]);
}

#[test]
fn watch_thresholds_detect_missed_and_repeated_events() {
    let builder = HistoryBuilder::default()
        .stream(5.0, Delivering, 0.4, 0, 0)
        .stream(12.0, Cut, 0.5, 0, 0);
    let missed = |missed| builder.clone().stream(13.0, Delivering, 1.5, missed, 0);
    assert_eq!(violated(&Invariant::WatchNoneMissed, &missed(0), 0.0), None);
    assert!(violated(&Invariant::WatchNoneMissed, &missed(2), 0.0).is_some());
    assert_eq!(
        measured(&Invariant::WatchNoneMissed, &missed(2).0, 0.0),
        2.0
    );
    let repeated = builder.clone().stream(13.0, Delivering, 1.5, 0, 1);
    assert!(violated(&Invariant::WatchNoneRepeated, &repeated, 0.0).is_some());
    assert_eq!(
        measured(&Invariant::WatchNoneRepeated, &repeated.0, 0.0),
        1.0
    );
}

#[test]
fn watch_gap_is_clipped_to_window() {
    let below = |seconds| Invariant::OutageBelow(Traffic::Watch, Duration::from_secs(seconds));
    let cut = HistoryBuilder::default()
        .stream(5.0, Delivering, 0.4, 0, 0)
        .stream(12.0, Cut, 2.0, 0, 0);
    let later = cut.clone().sample(29.9, 30.0, true);
    assert_eq!(violated(&below(21), &later, 0.0), None);
    let message = violated(&below(20), &later, 0.0).unwrap();
    assert!(message.contains("connection reset"), "{message}");
    assert_eq!(measured(&below(20), &later.0, 0.0), 20.0);
    assert_eq!(violated(&below(20), &later, 15.0), None);
    let over = later
        .stream(31.0, Delivering, 21.0, 0, 0)
        .sample(90.0, 90.1, true);
    assert!(
        final_violation(&below(20), &over.0, 0.0).is_some(),
        "a gap still counts after it has ended"
    );
    assert_eq!(violated(&below(20), &over, 40.0), None);
}

#[test]
fn write_outage_is_clipped_to_window() {
    let below = |seconds| Invariant::OutageBelow(Traffic::API_WRITES, Duration::from_secs(seconds));
    let builder = HistoryBuilder::default()
        .write(1, 9.9, 10.0, true)
        .write(2, 10.0, 14.0, false)
        .write(3, 14.0, 18.0, false);
    assert_eq!(violated(&below(9), &builder, 0.0), None);
    assert!(violated(&below(8), &builder, 0.0).is_some());
    assert_eq!(measured(&below(8), &builder.0, 0.0), 8.0);
    assert_eq!(violated(&below(8), &builder, 12.0), None);
    let over = builder.write(4, 18.0, 20.0, true).sample(90.0, 90.1, true);
    assert_eq!(
        began(&below(9), &over.0, 0.0),
        Some(10.0),
        "a pause still counts after it has ended"
    );
    assert_eq!(began(&below(10), &over.0, 0.0), None);
}

#[test]
fn hung_write_counts_as_outage_from_window_start() {
    let write = |seconds: f64| EventKind::ClientWrite {
        of: "db".to_owned(),
        from: None,
        outcome: quorate_model::event::WriteOutcome::Acknowledged,
        latency_ms: seconds * 1e3,
        server: None,
        error: None,
    };
    let builder = HistoryBuilder::default()
        .add(5.0, write(0.0))
        .add(40.0, write(34.0));
    let client = Traffic::Client(ClientId::Writer("db".to_owned(), None));
    let below = |seconds| Invariant::OutageBelow(client.clone(), Duration::from_secs(seconds));
    assert_eq!(began(&below(30), &builder.0, 10.0), Some(10.0));
    assert_eq!(began(&below(31), &builder.0, 10.0), None);
}

#[test]
fn reused_connection_has_separate_outages() {
    let app = ClientId::Probe(quorate_model::Probe {
        is_reused: true,
        ..quorate_model::Probe::to(quorate_model::Destination::Api)
    });
    let answered = HistoryBuilder::default().add(
        9.0,
        EventKind::AppSample {
            status: None,
            app: app.clone(),
            ok: true,
            latency_ms: 1.0,
            error: None,
        },
    );
    let builder = (0..100).fold(answered, |builder, index| {
        let sent = 10.0 + f64::from(index) * 0.25;
        let error = Some("no answer within 4s".to_owned());
        let what = EventKind::AppSample {
            status: None,
            app: app.clone(),
            ok: false,
            latency_ms: 4000.0,
            error,
        };
        builder
            .sample(sent, sent + 0.01, true)
            .add(sent + 4.0, what)
    });
    let below = |on| Invariant::OutageBelow(on, Duration::from_secs(20));
    assert_eq!(violated(&below(Traffic::API), &builder, 0.0), None);
    let reused = below(Traffic::Client(app));
    let message = violated(&reused, &builder, 0.0).unwrap();
    assert!(message.contains("no answer within 4s"), "{message}");
    assert_eq!(measured(&reused, &builder.0, 0.0).floor(), 28.0);
}

#[test]
fn write_latency_is_evaluated_at_end() {
    let builder = |slow: u32| {
        (0..50).fold(HistoryBuilder::default(), |builder, seq| {
            let sent = 10.0 + f64::from(seq);
            builder.write(
                seq.into(),
                sent,
                sent + if seq < slow { 0.75 } else { 0.01 },
                true,
            )
        })
    };
    let threshold = Invariant::P99LatencyBelow(Traffic::API_WRITES, Duration::from_millis(500));
    let last = |slow| final_violation(&threshold, &builder(slow).0, 10.0);
    assert_eq!(last(0), None);
    assert!(last(2).is_some());
    assert_eq!(measured(&threshold, &builder(2).0, 10.0), 0.75);
    assert_eq!(began(&threshold, &builder(2).0, 10.5), Some(11.0));
    assert!(
        is_evaluated(&threshold, &builder(0).0, 20.0)
            && !is_evaluated(&threshold, &builder(0).0, 21.0)
    );
}

#[test]
fn violation_begins_with_first_counted_request() {
    let builder = HistoryBuilder::default()
        .sample(9.0, 9.5, false)
        .sample(10.0, 11.0, true);
    let builder = builder
        .sample(10.25, 14.25, false)
        .sample(10.5, 10.75, false)
        .samples(15..53, true)
        .sample(53.0, 53.0, true);
    let when =
        |invariant: &Invariant| began(invariant, &builder.0, 9.25).map(|at| format!("{at:.2}"));
    for (invariant, expected) in [
        (
            Invariant::ErrorRateBelow(Traffic::API, Percentage(4.0)),
            Some("10.25"),
        ),
        (
            Invariant::OutageBelow(Traffic::API, Duration::from_secs(1)),
            Some("9.25"),
        ),
        (
            Invariant::P99LatencyBelow(Traffic::API, Duration::from_millis(500)),
            Some("10.00"),
        ),
        (
            Invariant::P99LatencyBelow(Traffic::API, Duration::from_secs(2)),
            None,
        ),
        (Invariant::WritesNoneLost(Traffic::API_WRITES), None),
    ] {
        assert_eq!(when(&invariant).as_deref(), expected, "{invariant}");
    }
    let away = HistoryBuilder::default()
        .stream(10.0, Delivering, 0.0, 0, 0)
        .stream(20.0, Delivering, 6.0, 0, 0);
    let gap = |seconds| {
        began(
            &Invariant::OutageBelow(Traffic::Watch, Duration::from_secs(seconds)),
            &away.0,
            9.0,
        )
    };
    assert_eq!((gap(5), gap(7)), (Some(14.0), None));
}

#[test]
fn error_rate_and_latency_need_enough_requests() {
    let error_rate = Invariant::ErrorRateBelow(Traffic::API, Percentage(5.0));
    let latency = Invariant::P99LatencyBelow(Traffic::API, Duration::from_secs(2));
    let builder = |requests: usize, failed: usize, slow: usize| {
        (0..requests).fold(HistoryBuilder::default(), |builder, index| {
            let sent = 10.0 + index as f64 * 0.25;
            let took = if index >= requests - slow { 3.0 } else { 0.01 };
            builder.sample(sent, sent + took, index >= failed)
        })
    };
    let last = |invariant: &Invariant, builder: &HistoryBuilder| {
        final_violation(invariant, &builder.0, 10.0)
    };
    for invariant in [&error_rate, &latency] {
        assert!(!is_evaluated(invariant, &builder(39, 0, 0).0, 10.0));
        assert!(is_evaluated(invariant, &builder(40, 0, 0).0, 10.0));
        assert!(!is_evaluated(invariant, &builder(40, 0, 0).0, 10.1));
        // Error rate and latency are evaluated only at the end.
        assert_eq!(violated(invariant, &builder(200, 200, 0), 10.0), None);
    }
    assert!(
        !is_evaluated(&latency, &builder(200, 200, 0).0, 10.0),
        "a failed request has no latency"
    );
    assert_eq!(last(&error_rate, &builder(200, 9, 0)), None);
    assert!(last(&error_rate, &builder(200, 10, 0)).is_some());
    assert_eq!(measured(&error_rate, &builder(200, 10, 0).0, 10.0), 5.0);
    assert_eq!(last(&latency, &builder(200, 0, 2)), None);
    let message = last(&latency, &builder(200, 0, 3)).unwrap();
    assert_eq!(measured(&latency, &builder(200, 0, 3).0, 10.0), 3.0);
    insta::assert_snapshot!(message, @"the p99 latency of the API was 3000 ms (threshold 2s)");
    assert!(
        last(
            &Invariant::OutageBelow(Traffic::API, Duration::from_secs(1)),
            &builder(200, 0, 0)
        )
        .is_none()
    );
}

#[test]
fn error_rate_counts_failed_application_requests() {
    let app = ClientId::Probe(Probe::to(Destination::Http(
        "http://master1:30081/".to_owned(),
    )));
    let error_rate = Invariant::ErrorRateBelow(Traffic::Client(app.clone()), Percentage(1.0));
    let mut builder = HistoryBuilder::healthy();
    for index in 0..80 {
        let at = 10.25 + f64::from(index) * 0.25;
        let ok = index < 40 || index % 2 == 0;
        let error = (!ok).then(|| "no answer".to_owned());
        builder = builder.add(
            at,
            EventKind::AppSample {
                status: None,
                app: app.clone(),
                ok,
                latency_ms: 1.0,
                error,
            },
        );
    }
    assert!(
        is_evaluated(&error_rate, &builder.0, 10.0) && !is_evaluated(&error_rate, &builder.0, 25.0)
    );
    let message = final_violation(&error_rate, &builder.0, 10.0).unwrap();
    assert_eq!(measured(&error_rate, &builder.0, 10.0), 25.0);
    insta::assert_snapshot!(message, @"25.00 % of the requests to http://master1:30081/ failed (threshold 1 %): 20 of 80; last error: no answer");
    assert_eq!(
        final_violation(
            &Invariant::ErrorRateBelow(Traffic::Client(app), Percentage(30.0)),
            &builder.0,
            10.0
        ),
        None
    );
}

#[test]
fn api_balanced_requires_response_from_each_master() {
    let answer = |builder: HistoryBuilder, at: f64, ok: bool, server: Option<&str>| {
        let server = server.map(Into::into);
        builder.add(
            at,
            EventKind::ApiSample {
                ok,
                status: None,
                latency_ms: 100.0,
                server,
                error: None,
            },
        )
    };
    let of = |names: &[&str]| {
        let machines = names.iter().map(|&name| name.into()).collect();
        Check::new(ApiIs::Balanced {
            on: StepTarget::Machines(machines),
        })
    };
    let builder = answer(
        answer(HistoryBuilder::default(), 10.05, true, Some("master1")),
        11.0,
        true,
        None,
    );
    let reason = builder.assert_unknown(&of(&MASTERS), 10.0, Obstacle::Quorate, &[]);
    insta::assert_snapshot!(reason, @"cannot identify the API server behind some responses since the step began");
    let builder = answer(
        answer(builder, 12.0, true, Some("master1")),
        12.3,
        false,
        Some("master2"),
    );
    builder.assert_unknown(&of(&MASTERS), 10.0, Obstacle::Quorate, &[]);
    builder.assert_unknown(
        &of(&MASTERS),
        11.5,
        Obstacle::Cluster,
        &["master2", "master3"],
    );
    builder.assert_true(&of(&["master1"]), 10.0);
    let builder = answer(
        answer(builder, 12.6, true, Some("master2")),
        12.9,
        true,
        Some("master3"),
    );
    builder.assert_true(&of(&MASTERS), 10.0);
    builder.assert_unknown(&of(&MASTERS), 12.3, Obstacle::TooEarly, &["master1"]);
}

#[test]
fn watch_gap_is_not_hidden_by_one_acknowledged_write() {
    let reads = HistoryBuilder::default()
        .sample(9.9, 9.9, true)
        .sample(10.0, 14.0, false)
        .sample(14.0, 14.0, true);
    let write = EventKind::Write {
        seq: 1,
        object: "a".to_owned(),
        acknowledged: true,
        revision: None,
        latency_ms: 0.0,
        error: None,
    };
    let HistoryBuilder(history) = reads.add(10.25, write);
    let gaps = history.watch_gaps(Moment::START, history.now);
    assert_eq!(
        Vec::from_iter(gaps.iter()),
        [Moment::from_secs(10.25)..history.now]
    );
}
