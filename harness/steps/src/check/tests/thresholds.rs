//! When a limit has enough evidence, and what is to blame if it has not.

use quorate_model::Obstacle::{Cluster, Quorate, TooEarly};
use quorate_model::event::StreamState::{Cut, Delivering};
use quorate_model::slowness::slowness;
use quorate_model::{Destination, Moment, Probe, Unknown};
use quorate_syntax::percentage::Percentage;

use super::history_builder::with_threshold;
use super::*;

const SHARE: Invariant = Invariant::ErrorRateBelow(Traffic::Api, Percentage(5.0));
const LATENCY: Invariant = Invariant::LatencyBelow(Traffic::Api, Duration::from_secs(2));

fn outage_below(seconds: u64, on: Traffic) -> Invariant {
    Invariant::OutageBelow(on, Duration::from_secs(seconds))
}

fn obstacle(result: Result<(), Unknown>) -> Option<Obstacle> {
    result.err().map(|unknown| unknown.obstacle)
}

impl Invariant {
    fn all_clients_succeeded(&self, story: &HistoryBuilder) -> bool {
        with_threshold(self, &story.0, 0.0, Moment::START, |it| {
            it.all_clients_succeeded()
        }) == Evaluation::True
    }

    fn require_final_observation(&self, story: &HistoryBuilder, ended: f64) -> Result<(), Unknown> {
        with_threshold(self, &story.0, 0.0, Moment::from_secs(ended), |it| {
            it.require_final_observation()
        })
    }

    pub(super) fn was_observed(&self, story: &HistoryBuilder, from: f64) -> Result<(), Unknown> {
        with_threshold(self, &story.0, from, story.0.now, |it| it.was_observed())
    }
}

impl HistoryBuilder {
    /// An acknowledged write.
    fn written(self, at: f64) -> Self {
        let write = EventKind::Write {
            seq: 1,
            object: String::new(),
            acknowledged: true,
            revision: None,
            latency_ms: 0.0,
            error: None,
        };
        self.add(at, write)
    }

    /// One request to the API at each of these seconds.
    pub(super) fn samples(self, seconds: std::ops::Range<u32>, ok: bool) -> Self {
        seconds
            .map(f64::from)
            .fold(self, |story, at| story.sample(at, at, ok))
    }

    /// Time passes without an event.
    pub(super) fn until(mut self, now: f64) -> Self {
        self.0.now = Moment::from_secs(now);
        self
    }
}

#[test]
fn a_limit_begins_with_the_first_answer_to_its_own_client() {
    let watching = HistoryBuilder::default().stream(1.0, Delivering, 0.0, 0, 0);
    let answered = HistoryBuilder::default().samples(1..2, true);
    assert!(SHARE.all_clients_succeeded(&answered) && !SHARE.all_clients_succeeded(&watching));
    assert!(Invariant::WatchNoneMissed.all_clients_succeeded(&watching.written(2.0)));
    assert!(!Invariant::WatchNoneMissed.all_clients_succeeded(&answered.written(2.0)));
}

#[test]
fn only_a_limit_on_outages_waits_for_the_end_of_an_outage() {
    let up = HistoryBuilder::default()
        .stream(0.0, Delivering, 0.0, 0, 0)
        .samples(0..42, true)
        .written(42.0);
    let down = up
        .clone()
        .samples(42..44, false)
        .stream(44.0, Cut, 2.0, 0, 0);
    for (limit, expected) in [
        (outage_below(9, Traffic::Api), Some(TooEarly)),
        (outage_below(9, Traffic::Watch), Some(TooEarly)),
        (SHARE, None),
        (Invariant::WatchNoneMissed, None),
    ] {
        assert_eq!(
            obstacle(limit.require_final_observation(&up, 41.0)),
            None,
            "{limit}"
        );
        assert_eq!(
            obstacle(limit.require_final_observation(&down, 42.0)),
            expected,
            "{limit}"
        );
    }
}

#[test]
fn the_cluster_is_to_blame_for_too_few_latencies_only_if_requests_failed() {
    let few = HistoryBuilder::default().samples(0..10, true);
    assert_eq!(
        obstacle(LATENCY.require_final_observation(&few, 0.0)),
        Some(TooEarly)
    );
    assert_eq!(
        obstacle(LATENCY.require_final_observation(&few.samples(10..11, false), 0.0)),
        Some(Cluster)
    );
}

#[test]
fn a_slow_host_gets_more_time_until_an_answer_is_old() {
    // A process reads its slowness once.
    if slowness() != 3 {
        let again = duct::cmd!(
            std::env::current_exe().unwrap(),
            "a_slow_host_gets_more_time"
        );
        return assert!(
            again
                .env("QUORATE_TIMEOUT_MULTIPLIER", "3")
                .read()
                .unwrap()
                .contains(" 1 passed")
        );
    }
    let time = 30.0;
    let story = HistoryBuilder::default()
        .samples(99..100, true)
        .samples(100..105, false)
        .samples(105..106, true);
    story
        .clone()
        .until(105.0 + time)
        .holds(&Check::new(ApiIs::Reachable), 0.0);
    story.until(105.5 + time).unknown(
        &Check::new(ApiIs::Reachable),
        0.0,
        "has finished since 105.0 s",
    );
}

#[test]
fn an_outage_names_its_own_last_error() {
    let story = HistoryBuilder::default()
        .samples(10..15, false)
        .samples(15..16, true)
        .served(16.0, 4.0, "master1", false);
    let message = final_violation(&outage_below(5, Traffic::Api), &story.0, 0.0).unwrap();
    assert!(
        message.contains("(limit 5s); last error: connection refused; failed requests: 5 reached"),
        "{message}"
    );
}

#[test]
fn the_watch_must_report_after_the_writer_has_stopped() {
    for (reported, expected) in [(9.0, Some(Quorate)), (10.0, None), (11.0, None)] {
        let story = HistoryBuilder::default()
            .stream(reported, Delivering, 0.0, 0, 0)
            .until(10.0);
        assert_eq!(
            obstacle(Invariant::WatchNoneMissed.was_observed(&story, 0.0)),
            expected,
            "{reported}"
        );
    }
}

#[test]
fn an_audit_without_any_write_proves_nothing() {
    let story = HistoryBuilder::default().audit(1.0, 0, [0; 3]);
    assert_eq!(
        obstacle(Invariant::WritesNoneLost(Traffic::Writes).was_observed(&story, 0.0)),
        Some(Quorate)
    );
}

#[test]
fn a_client_may_pause_for_less_than_the_tolerance() {
    for (resumed, expected) in [(39.5, None), (40.0, Some(Quorate))] {
        let story = HistoryBuilder::default()
            .sample(10.0, 10.0, true)
            .sample(resumed, resumed, true)
            .samples(41..80, true);
        assert_eq!(
            obstacle(SHARE.was_observed(&story, 10.0)),
            expected,
            "{resumed}"
        );
    }
}

#[test]
fn a_client_with_a_low_rate_cannot_rule_out_an_outage_between_its_requests() {
    // The outage may have lasted for almost 2 s, although it is measured as 1 s.
    let story = HistoryBuilder::default()
        .samples(0..5, true)
        .samples(5..6, false)
        .samples(6..10, true);
    let unknown = |limit| outage_below(limit, Traffic::Api).was_observed(&story, 0.0);
    assert!(unknown(2).unwrap_err().reason.contains("`rate`"));
    assert_eq!(unknown(3), Ok(()));
}

#[test]
fn a_pause_of_a_client_is_excused_by_a_restart_of_its_machine_and_explained_by_a_stall() {
    let app = Probe::to(Destination::Api).on(name("master1"));
    let answer = || EventKind::AppSample {
        app: app.clone(),
        ok: true,
        latency_ms: 0.0,
        error: None,
    };
    let paused = HistoryBuilder::default()
        .add(10.0, answer())
        .add(20.0, answer());
    let limit = outage_below(5, Traffic::App(app));
    let reason = |story: HistoryBuilder| {
        limit
            .was_observed(&story, 10.0)
            .err()
            .map(|unknown| unknown.reason)
    };
    for verb in [action("kill"), action("reboot"), action("crash")] {
        assert_eq!(
            reason(paused.clone().fault(11.0, 19.0, verb, "master1")),
            None
        );
    }
    let stalled = paused.clone().add(
        20.0,
        EventKind::Stall {
            from: Moment::from_secs(11.0),
            to: Moment::from_secs(19.0),
        },
    );
    assert_eq!(
        reason(stalled).unwrap(),
        "from 10.0 s to 20.0 s, the host did not let Quorate run"
    );
    assert_eq!(
        reason(paused).unwrap(),
        "from 10.0 s to 20.0 s, no request from master1 was seen"
    );
}

#[test]
fn a_watch_without_errors_violates_nothing() {
    let story = HistoryBuilder::default().stream(1.0, Delivering, 0.0, 0, 0);
    assert_eq!(
        final_violation(&Invariant::WatchNoneMissed, &story.0, 0.0),
        None
    );
    assert_eq!(
        final_violation(&Invariant::WatchNoneRepeated, &story.0, 0.0),
        None
    );
}
