//! Checks of data from the writer, the long watch, and the observers that query members and API
//! servers directly.

use std::time::Duration;

use quorate_model::event::StreamState::{Cut, Delivering};
use quorate_model::event::{Etcd, Readyz, Silence, StreamState, Test, WritesAudit};
use quorate_model::history::History;
use quorate_model::{App, Destination, Moment, Probe, Service};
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
        let machine = machine.to_owned();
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
        let machine = machine.map(str::to_owned);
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
            machine: machine.to_owned(),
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

/// Whether a limit has enough requests.
fn is_evaluated(invariant: &Invariant, history: &History, since: f64) -> bool {
    super::history_builder::with_threshold(
        invariant,
        history,
        since,
        Moment::from_secs(since),
        |it| it.require_final_observation().is_ok(),
    )
}

fn violated(invariant: &Invariant, story: &HistoryBuilder, since: f64) -> Option<String> {
    violation(invariant, &cluster(), &story.0, since)
}

#[test]
fn members_agree_when_their_data_is_the_same_at_one_revision() {
    let check = Check::new(EtcdIs::Healthy { members: 3 });
    let looked = |story: HistoryBuilder, at| {
        MASTERS
            .iter()
            .fold(story, |story, name| story.etcd(at, name, Ok(("1", 3))))
    };
    let story = looked(HistoryBuilder::healthy(), 11.0);
    story.unknown(
        &check,
        10.5,
        "the data of the etcd members has not been checked since the step began",
    );
    let all = [("master1", 7), ("master2", 7), ("master3", 7)];
    story.clone().hashes(11.5, &all).holds(&check, 10.5);
    let behind = "the etcd member on master3 lags behind: it has not reached revision 100";
    story
        .clone()
        .hashes(11.5, &all[..2])
        .misses(&check, 10.5, &[behind]);
    story.clone().hashes(11.5, &all[1..]).unknown(
        &!check.clone(),
        10.5,
        "master1 has not sent its hash",
    );
    let differs = [("master1", 7), ("master2", 7), ("master3", 255)];
    let words = [
        "the data of the etcd members differs at revision 100",
        "master1 00000007",
        "master3 000000ff",
    ];
    story
        .clone()
        .hashes(11.5, &differs)
        .misses(&check, 10.5, &words);
    story.alarm(12.0, "master2", "NOSPACE").misses(
        &check,
        10.5,
        &["the etcd member on master2 is unhealthy", "NOSPACE"],
    );
}

#[test]
fn etcd_is_leaderless_when_no_member_follows_a_leader() {
    let check = Check::new(EtcdIs::Leaderless);
    HistoryBuilder::healthy().misses(
        &check,
        10.0,
        &[
            "the etcd member on master1 follows the unknown member 1",
            "master3",
        ],
    );
    let mut story = MASTERS
        .iter()
        .fold(HistoryBuilder::healthy(), |story, name| {
            story.etcd(10.2, name, Err("refused"))
        });
    for (at, master) in [(11.0, "master1"), (12.0, "master2"), (13.0, "master3")] {
        story.unknown(
            &check,
            10.5,
            &format!("the etcd member on {master} has not been checked"),
        );
        story = story.etcd(at, master, Err("refused"));
    }
    story.holds(&check, 10.5);
    story
        .clone()
        .silent(14.0, "master2", Silence::Unresponsive)
        .unknown(&check, 10.5, "does not say whether it has a leader");
    let unreached = story.clone().silent(14.0, "master2", Silence::Unreachable);
    unreached.unknown(&check, 10.5, "cannot reach the etcd member on master2");
    unreached
        .machine(14.0, "master2", State::Paused)
        .holds(&check, 10.5);
    story.etcd(14.0, "master2", Ok(("2", 3))).misses(
        &check,
        10.5,
        &["the etcd member on master2 follows the unknown member 2"],
    );
}

#[test]
fn etcd_is_unhealthy_only_if_too_few_members_can_be_healthy() {
    let sick = |members| !Check::new(EtcdIs::Healthy { members });
    let unreached = HistoryBuilder::healthy().silent(11.0, "master3", Silence::Unreachable);
    unreached.unknown(&sick(3), 10.0, "cannot reach the etcd member on master3");
    unreached
        .clone()
        .silent(11.0, "master2", Silence::Unresponsive)
        .holds(&sick(3), 10.0);
    // The member on master2 was removed.
    let two = unreached
        .etcd(11.0, "master1", Ok(("1", 2)))
        .silent(11.0, "master2", Silence::Down);
    two.unknown(&sick(2), 10.0, "cannot reach the etcd member on master3");
    two.etcd(12.0, "master3", Ok(("1", 2)))
        .holds(&Check::new(EtcdIs::Healthy { members: 2 }), 10.0);
}

#[test]
fn etcd_is_alarmed_when_one_member_says_so() {
    let check = Check::new(EtcdIs::Alarmed);
    HistoryBuilder::healthy().misses(&check, 10.0, &["no etcd member has raised an alarm"]);
    HistoryBuilder::healthy().unknown(&check, 10.5, "has not been checked");
    HistoryBuilder::healthy()
        .alarm(11.0, "master3", "NOSPACE")
        .holds(&check, 10.5);
    let silent = MASTERS
        .iter()
        .fold(HistoryBuilder::healthy(), |story, name| {
            story.etcd(11.0, name, Err("no answer within 2s"))
        });
    silent.unknown(&check, 10.5, "no etcd member with a leader answers");
}

#[test]
fn an_api_server_is_ready_if_it_says_so() {
    let is = |ready| {
        Check::new(ApiIs::Ready {
            on: Target::Machines(vec![name("master1"), name("master2")]),
            ready,
        })
    };
    let story = HistoryBuilder::default().readyz(10.0, "master1", None);
    story.unknown(
        &is(true),
        9.0,
        "the API server on master2 has not been checked",
    );
    let story = story.readyz(11.0, "master2", Some("HTTP status 500: etcd"));
    story.misses(
        &is(true),
        9.0,
        &["the API server on master2 has not been ready since 11.0 s: HTTP status 500: etcd"],
    );
    story.misses(&is(false), 9.0, &["the API server on master1 is ready"]);
    story
        .clone()
        .readyz(12.0, "master2", None)
        .holds(&is(true), 9.0);
    let fault = story
        .clone()
        .fault(11.5, 11.5, action("kill"), "master3")
        .readyz(12.0, "master2", None);
    fault.unknown(
        &is(true),
        9.0,
        "the API server on master1 may repeat what it knew before the last fault",
    );
    fault.unknown(
        &is(false),
        9.0,
        "the API server on master1 may repeat what it knew before the last fault",
    );
    fault.write(1, 17.0, 17.1, true).holds(&is(true), 9.0);
    story
        .clone()
        .readyz(12.0, "master1", Some("refused"))
        .holds(&is(false), 9.0);
    story.unknown(
        &Check::new(ApiIs::Ready {
            on: Target::Chosen(None),
            ready: true,
        }),
        9.0,
        "no machine has been chosen",
    );
}

#[test]
fn the_latest_write_since_the_step_began_decides_whether_writes_are_acknowledged() {
    let check = Check::new(WritesAre::Acknowledged);
    let story = HistoryBuilder::default().write(1, 9.0, 11.0, true);
    story.unknown(
        &check,
        10.0,
        "no write to the API has finished since the step began",
    );
    let story = story.write(2, 11.0, 11.5, true);
    story.holds(&check, 10.0);
    story.write(3, 12.0, 13.0, false).misses(
        &check,
        10.0,
        &["was not acknowledged: etcdserver: request timed out"],
    );
}

#[test]
fn a_single_acknowledged_write_shows_that_writes_have_not_stopped() {
    let check = Check::new(WritesAre::Stopped);
    let story = HistoryBuilder::default().write(1, 9.0, 10.5, true);
    story.unknown(&check, 10.0, "no write to the API has finished");
    let story = story.write(2, 10.5, 12.0, false);
    story.unknown(&check, 10.0, "tried for only 1.5 s");
    let story = story.write(3, 12.0, 12.6, false);
    story.holds(&check, 10.0);
    let acknowledged = story.write(4, 13.0, 13.1, true).write(5, 13.2, 14.0, false);
    acknowledged.misses(
        &check,
        10.0,
        &["a write to the API was acknowledged 3.1 s into the step"],
    );
    // An `expect` can wait for writes to stop.
    acknowledged.write(6, 14.0, 20.0, false).holds(&check, 10.0);
    let late = HistoryBuilder::default()
        .write(1, 9.0, 15.0, true)
        .write(2, 15.0, 15.1, false);
    late.misses(&check, 10.0, &["acknowledged 5.0 s into the step"]);
}

#[test]
fn no_write_is_lost_if_an_audit_of_all_found_them() {
    let none_lost = Invariant::WritesNoneLost(Traffic::Writes);
    let evaluated = |story: &HistoryBuilder| none_lost.was_observed(story, 0.0).is_ok();
    let story = HistoryBuilder::default()
        .write(1, 9.0, 9.1, true)
        .write(2, 9.5, 9.6, true);
    assert!(!evaluated(&story));
    let part = story.clone().audit(11.0, 1, [0; 3]);
    assert!(
        !evaluated(&part),
        "the audit did not cover all acknowledged writes"
    );
    let all = part.audit(12.0, 2, [0; 3]);
    assert!(evaluated(&all) && final_violation(&none_lost, &all.0, 0.0).is_none());
    for (wrong, words) in [
        ([1, 0, 0], "1 lost of 2 acknowledged writes to the API"),
        (
            [0, 2, 0],
            "2 out of order of 2 acknowledged writes to the API",
        ),
        (
            [1, 2, 0],
            "1 lost, 2 out of order of 2 acknowledged writes to the API",
        ),
        ([0, 0, 1], "1 write from after the snapshot is still there"),
        (
            [1, 0, 3],
            "1 lost of 2 acknowledged writes to the API; 3 writes from after the snapshot are still there",
        ),
    ] {
        let story = story.clone().audit(12.0, 2, wrong);
        assert_eq!(
            violated(&none_lost, &story, 0.0),
            None,
            "a step may wait for the writes"
        );
        let message = final_violation(&none_lost, &story.0, 0.0).unwrap();
        assert_eq!(message, format!("{words} (write 3)"));
    }
}

#[test]
fn a_lease_has_moved_when_a_different_machine_holds_it_than_before_the_fault() {
    let check = Check::new(LeaseMoved {
        component: Service::KubeScheduler,
    });
    let story = HistoryBuilder::healthy().leads(10.0, "kube-scheduler", Some("master2"));
    story.unknown(&check, 10.0, "no fault has been injected yet");
    story.unknown(&check, 10.5, "has not listed component leases");
    // Another machine may take the lease while the fault is being injected.
    let meanwhile = story
        .clone()
        .leads(20.2, "kube-scheduler", Some("master3"))
        .fault(20.0, 20.5, action("stop"), "master2");
    meanwhile.listed(21.0).holds(&check, 20.5);
    let killed = story
        .fault(20.0, 20.5, action("kill"), "master2")
        .listed(21.0);
    killed.misses(
        &check,
        20.5,
        &["master2 still holds the lease of kube-scheduler, as before `kill`"],
    );
    killed.clone().leads(22.0, "kube-scheduler", None).misses(
        &check,
        20.5,
        &["nobody holds the lease"],
    );
    let moved = killed
        .leads(40.0, "kube-scheduler", Some("master3"))
        .listed(40.0);
    moved.holds(&check, 20.5);
    // A revert is not a fault, so the lease does not have to move again.
    moved
        .fault(50.0, 51.0, action("start"), "master2")
        .holds(&check, 20.5);
    let unheard = HistoryBuilder::healthy()
        .fault(20.0, 20.5, action("kill"), "master2")
        .leads(21.0, "kube-scheduler", Some("master1"));
    unheard.unknown(
        &check,
        10.0,
        "the holder of the lease of kube-scheduler before `kill` is unknown",
    );
}

#[test]
fn the_latest_test_decides_if_it_began_after_the_step() {
    let connected = |port| {
        Check::new(PodsConnected {
            of: "sh-cgi".into(),
            port,
        })
    };
    let test = |story: HistoryBuilder, began, evaluation| {
        let check = connected(8080).to_string();
        let found = json!({ "machines": ["master1"] });
        story.add(
            began + 3.0,
            EventKind::Test(Test {
                id: connected(8080).spec().test.unwrap(),
                check,
                began: Moment::from_secs(began),
                evaluation,
                found,
            }),
        )
    };
    let story = test(HistoryBuilder::default(), 9.0, Evaluation::True);
    story.holds(&connected(8080), 9.0);
    story.unknown(
        &connected(8080),
        10.0,
        "has not been checked since the step began",
    );
    story.unknown(
        &connected(80),
        9.0,
        "has not been checked since the step began",
    );
    test(story.clone(), 11.0, Evaluation::fails("timed out")).misses(
        &connected(8080),
        10.0,
        &["timed out"],
    );
    let unknown = test(
        story,
        11.0,
        Evaluation::unknown(Obstacle::Cluster, "no answer"),
    );
    unknown.unknown(&!connected(8080), 10.0, "no answer");
}

#[test]
fn missed_and_repeated_changes_of_a_watch_are_violations() {
    let story = HistoryBuilder::default()
        .stream(5.0, Delivering, 0.4, 0, 0)
        .stream(12.0, Cut, 0.5, 0, 0);
    let missed = |missed| story.clone().stream(13.0, Delivering, 1.5, missed, 0);
    assert_eq!(violated(&Invariant::WatchNoneMissed, &missed(0), 0.0), None);
    assert!(
        violated(&Invariant::WatchNoneMissed, &missed(2), 0.0)
            .unwrap()
            .contains("did not deliver 2 acknowledged")
    );
    let repeated = story.clone().stream(13.0, Delivering, 1.5, 0, 1);
    assert!(
        violated(&Invariant::WatchNoneRepeated, &repeated, 0.0)
            .unwrap()
            .contains("delivered 1 changes twice")
    );
}

#[test]
fn a_watch_gap_counts_only_from_the_time_the_invariants_apply() {
    let below = |seconds| Invariant::OutageBelow(Traffic::Watch, Duration::from_secs(seconds));
    let cut = HistoryBuilder::default()
        .stream(5.0, Delivering, 0.4, 0, 0)
        .stream(12.0, Cut, 2.0, 0, 0);
    let later = cut.clone().sample(29.9, 30.0, true);
    assert_eq!(violated(&below(21), &later, 0.0), None);
    let message = violated(&below(20), &later, 0.0).unwrap();
    assert!(
        message.contains("for at least 20.0 s (limit 20s); last error: connection reset"),
        "{message}"
    );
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
fn a_pause_between_writes_counts_from_the_time_the_invariants_apply() {
    let below = |seconds| Invariant::OutageBelow(Traffic::Writes, Duration::from_secs(seconds));
    let story = HistoryBuilder::default()
        .write(1, 9.9, 10.0, true)
        .write(2, 10.0, 14.0, false)
        .write(3, 14.0, 18.0, false);
    assert_eq!(violated(&below(9), &story, 0.0), None);
    assert!(
        violated(&below(8), &story, 0.0)
            .unwrap()
            .starts_with("no write to the API was acknowledged for at least 8.0 s (limit 8s)")
    );
    assert_eq!(violated(&below(8), &story, 12.0), None);
    let over = story.write(4, 18.0, 20.0, true).sample(90.0, 90.1, true);
    assert_eq!(
        began(&below(10), &over.0, 0.0),
        Some(10.0),
        "a pause still counts after it has ended"
    );
    assert_eq!(began(&below(11), &over.0, 0.0), None);
}

#[test]
fn a_write_that_hangs_when_the_steps_begin_is_a_pause_from_then_on() {
    let write = |seconds: f64| EventKind::ClientWrite {
        of: "db".to_owned(),
        from: None,
        outcome: quorate_model::event::WriteOutcome::Acknowledged,
        latency_ms: seconds * 1e3,
        server: None,
        error: None,
    };
    let story = HistoryBuilder::default()
        .add(5.0, write(0.0))
        .add(40.0, write(34.0));
    let client = Traffic::App(App::Client("db".to_owned(), None));
    let below = |seconds| Invariant::OutageBelow(client.clone(), Duration::from_secs(seconds));
    assert_eq!(began(&below(30), &story.0, 10.0), Some(10.0));
    assert_eq!(began(&below(31), &story.0, 10.0), None);
}

#[test]
fn a_reused_connection_has_its_own_outages() {
    let app = App::Probe(quorate_model::Probe {
        is_reused: true,
        ..quorate_model::Probe::to(quorate_model::Destination::Api)
    });
    let answered = HistoryBuilder::default().add(
        9.0,
        EventKind::AppSample {
            app: app.clone(),
            ok: true,
            latency_ms: 1.0,
            error: None,
        },
    );
    let story = (0..100).fold(answered, |story, index| {
        let sent = 10.0 + f64::from(index) * 0.25;
        let error = Some("no answer within 4s".to_owned());
        let what = EventKind::AppSample {
            app: app.clone(),
            ok: false,
            latency_ms: 4000.0,
            error,
        };
        story.sample(sent, sent + 0.01, true).add(sent + 4.0, what)
    });
    let below = |on| Invariant::OutageBelow(on, Duration::from_secs(20));
    assert_eq!(violated(&below(Traffic::Api), &story, 0.0), None);
    let message = violated(&below(Traffic::App(app)), &story, 0.0).unwrap();
    assert!(
        message.starts_with("the API over a reused connection did not work for at least 28."),
        "{message}"
    );
    assert!(
        message.ends_with("(limit 20s); last error: no answer within 4s"),
        "{message}"
    );
}

#[test]
fn slow_writes_are_judged_at_the_end() {
    let story = |slow: u32| {
        (0..50).fold(HistoryBuilder::default(), |story, seq| {
            let sent = 10.0 + f64::from(seq);
            story.write(
                seq.into(),
                sent,
                sent + if seq < slow { 0.75 } else { 0.01 },
                true,
            )
        })
    };
    let limit = Invariant::LatencyBelow(Traffic::Writes, Duration::from_millis(500));
    let last = |slow| final_violation(&limit, &story(slow).0, 10.0);
    assert_eq!(last(0), None);
    assert!(
        last(2)
            .unwrap()
            .contains("p99 latency of writes to the API was 750 ms"),
        "{:?}",
        last(2)
    );
    assert_eq!(began(&limit, &story(2).0, 10.5), Some(11.0));
    assert!(is_evaluated(&limit, &story(0).0, 20.0) && !is_evaluated(&limit, &story(0).0, 21.0));
}

#[test]
fn a_violation_began_with_the_first_request_that_counts() {
    let story = HistoryBuilder::default()
        .sample(9.0, 9.5, false)
        .sample(10.0, 11.0, true);
    let story = story
        .sample(10.25, 14.25, false)
        .sample(10.5, 10.75, false)
        .samples(15..53, true)
        .sample(53.0, 53.0, true);
    let when =
        |invariant: &Invariant| began(invariant, &story.0, 9.25).map(|at| format!("{at:.2}"));
    for (invariant, expected) in [
        (
            Invariant::ErrorRateBelow(Traffic::Api, Percentage(4.0)),
            Some("10.25"),
        ),
        (
            Invariant::OutageBelow(Traffic::Api, Duration::from_secs(1)),
            Some("9.25"),
        ),
        (
            Invariant::LatencyBelow(Traffic::Api, Duration::from_millis(500)),
            Some("10.00"),
        ),
        (
            Invariant::LatencyBelow(Traffic::Api, Duration::from_secs(2)),
            None,
        ),
        (Invariant::WritesNoneLost(Traffic::Writes), None),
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
fn error_rate_and_latency_are_judged_at_the_end_if_there_were_enough_requests() {
    let share = Invariant::ErrorRateBelow(Traffic::Api, Percentage(5.0));
    let latency = Invariant::LatencyBelow(Traffic::Api, Duration::from_secs(2));
    let story = |requests: usize, failed: usize, slow: usize| {
        (0..requests).fold(HistoryBuilder::default(), |story, index| {
            let sent = 10.0 + index as f64 * 0.25;
            let took = if index >= requests - slow { 3.0 } else { 0.01 };
            story.sample(sent, sent + took, index >= failed)
        })
    };
    let last =
        |invariant: &Invariant, story: &HistoryBuilder| final_violation(invariant, &story.0, 10.0);
    for invariant in [&share, &latency] {
        assert!(!is_evaluated(invariant, &story(39, 0, 0).0, 10.0));
        assert!(is_evaluated(invariant, &story(40, 0, 0).0, 10.0));
        assert!(!is_evaluated(invariant, &story(40, 0, 0).0, 10.1));
        // The error share and the latency are only judged at the end.
        assert_eq!(violated(invariant, &story(200, 200, 0), 10.0), None);
    }
    assert!(
        !is_evaluated(&latency, &story(200, 200, 0).0, 10.0),
        "a failed request has no latency"
    );
    assert_eq!(last(&share, &story(200, 9, 0)), None);
    let message = last(&share, &story(200, 10, 0)).unwrap();
    assert!(
        message.contains("5.00 % of the requests to the API failed (limit 5 %): 10 of 200"),
        "{message}"
    );
    assert_eq!(last(&latency, &story(200, 0, 2)), None);
    let message = last(&latency, &story(200, 0, 3)).unwrap();
    assert!(
        message.contains("was 3000 ms") && message.contains("limit 2s"),
        "{message}"
    );
    assert!(
        last(
            &Invariant::OutageBelow(Traffic::Api, Duration::from_secs(1)),
            &story(200, 0, 0)
        )
        .is_none()
    );
}

#[test]
fn error_rate_counts_the_failed_attempts_of_an_application() {
    let app = App::Probe(Probe::to(Destination::Http(
        "http://master1:30081/".to_owned(),
    )));
    let share = Invariant::ErrorRateBelow(Traffic::App(app.clone()), Percentage(1.0));
    let mut story = HistoryBuilder::healthy();
    for index in 0..80 {
        let at = 10.25 + f64::from(index) * 0.25;
        let ok = index < 40 || index % 2 == 0;
        let error = (!ok).then(|| "no answer".to_owned());
        story = story.add(
            at,
            EventKind::AppSample {
                app: app.clone(),
                ok,
                latency_ms: 1.0,
                error,
            },
        );
    }
    assert!(is_evaluated(&share, &story.0, 10.0) && !is_evaluated(&share, &story.0, 25.0));
    let message = final_violation(&share, &story.0, 10.0).unwrap();
    let expected = "25.00 % of the attempts to use http://master1:30081/ failed (limit 1 %): 20 of 80; last error: no answer";
    assert_eq!(message, expected);
    assert_eq!(
        final_violation(
            &Invariant::ErrorRateBelow(Traffic::App(app), Percentage(30.0)),
            &story.0,
            10.0
        ),
        None
    );
}

#[test]
fn the_api_is_balanced_when_each_master_has_answered_since_the_step_began() {
    let answer = |story: HistoryBuilder, at: f64, ok: bool, server: Option<&str>| {
        let server = server.map(str::to_owned);
        story.add(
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
        let machines = names
            .iter()
            .map(|name| MachineName((*name).to_owned()))
            .collect();
        Check::new(ApiIs::Balanced {
            on: Target::Machines(machines),
        })
    };
    let story = answer(
        answer(HistoryBuilder::default(), 10.05, true, Some("master1")),
        11.0,
        true,
        None,
    );
    story.unknown(
        &of(&MASTERS),
        10.0,
        "it is unknown which API server answered",
    );
    let story = answer(
        answer(story, 12.0, true, Some("master1")),
        12.3,
        false,
        Some("master2"),
    );
    story.unknown(
        &of(&MASTERS),
        10.0,
        "it is unknown which API server answered",
    );
    story.unknown(
        &of(&MASTERS),
        11.5,
        "master2 has answered no request through the balancer; master3 has",
    );
    story.holds(&of(&["master1"]), 10.0);
    let story = answer(
        answer(story, 12.6, true, Some("master2")),
        12.9,
        true,
        Some("master3"),
    );
    story.holds(&of(&MASTERS), 10.0);
    story.misses(&of(&MASTERS), 12.3, &["master1 has answered no request"]);
}

#[test]
fn one_acknowledged_write_does_not_hide_a_gap_of_the_watch() {
    let reads = HistoryBuilder::default()
        .sample(9.9, 9.9, true)
        .sample(10.0, 14.0, false)
        .sample(14.0, 14.0, true);
    let HistoryBuilder(mut history) = reads;
    history.writes = HistoryBuilder::default()
        .sample(10.25, 10.25, true)
        .0
        .requests;
    let gaps = history.watch_gaps(Moment::START, history.now);
    assert_eq!(
        Vec::from_iter(gaps.iter()),
        [Moment::from_secs(10.25)..history.now]
    );
}
