//! What a run counts as if its scenario has a known failure.

use quorate_model::event::Verdict;
use quorate_model::event::Verdict::{Error, Failed, Passed};

use super::fake_cluster::Anomaly::{ApiDown, Silent, WriteLost, WritesUnlisted};
use super::{play, scenario};

const LINK: &str = "known-failure: 'https://example.com/1'";
const TRUE: &str = "expect: { nodes: ready, within: 1m }";
const FALSE: &str = "expect: { node: master1, is: not-ready, within: 1m }";

/// Asserts the verdict of a scenario, and what it counts as. The API is down from 5 s to 15 s.
#[track_caller]
fn assert_result(text: &str, verdict: Verdict, effective_verdict: Verdict) {
    let summary = play(&scenario(text).unwrap(), &[(5.0..15.0, ApiDown)]);
    assert_eq!(
        (summary.verdict, summary.effective_verdict()),
        (verdict, effective_verdict),
        "{text}\n{}",
        summary.reason
    );
}

#[test]
fn a_step_must_fail_and_no_other() {
    for (steps, verdict, effective_verdict) in [
        (
            format!("{{ {TRUE} }}, {{ {FALSE}, {LINK} }}"),
            Failed,
            Passed,
        ),
        (
            format!("{{ {FALSE} }}, {{ {FALSE}, {LINK} }}"),
            Failed,
            Failed,
        ),
        (format!("{{ {TRUE}, {LINK} }}"), Passed, Failed),
        (
            format!("{{ {TRUE}, {LINK} }}, {{ {FALSE}, {LINK} }}"),
            Failed,
            Failed,
        ),
    ] {
        assert_result(&format!("steps: [{steps}]"), verdict, effective_verdict);
    }
}

#[test]
fn an_invariant_must_be_violated_and_no_other() {
    let outage = |limit| format!("api: {{ outage-below: {limit} }}");
    let errors = "api: { error-rate-below: 1% }";
    let more_errors = "api: { error-rate-below: 2% }";
    for (always, verdict, effective_verdict) in [
        (format!("{{ {}, {LINK} }}", outage("5s")), Failed, Passed),
        (format!("{{ {}, {LINK} }}", outage("1m")), Passed, Failed),
        (format!("{{ {errors}, {LINK} }}"), Failed, Passed),
        (
            format!("{{ {errors}, {LINK} }}, {{ {} }}", outage("5s")),
            Failed,
            Failed,
        ),
        (
            format!("{{ {errors}, {LINK} }}, {{ {more_errors} }}"),
            Failed,
            Failed,
        ),
        (
            format!("{{ {errors}, {LINK} }}, {{ {more_errors}, {LINK} }}"),
            Failed,
            Passed,
        ),
    ] {
        let text = format!("always: [{always}]\nsteps: [{{ hold: 30s }}]");
        assert_result(&text, verdict, effective_verdict);
    }
}

#[test]
fn a_violation_is_not_the_failure_of_the_step_that_it_ends() {
    let text =
        format!("always: [{{ api: {{ outage-below: 5s }} }}]\nsteps: [{{ {FALSE}, {LINK} }}]");
    assert_result(&text, Failed, Failed);
}

#[test]
fn an_invariant_that_nobody_could_judge_has_not_shown_the_bug() {
    let text = format!(
        "always: [{{ nodes: ready, {LINK} }}]\nsteps: [{{ kill: masters }}, {{ hold: 90s }}]"
    );
    assert_result(&text, Failed, Failed);
}

#[test]
fn a_broken_run_stays_broken() {
    let text = format!("steps: [{{ hold: {{ nodes: ready, for: 1m }}, {LINK} }}]");
    let summary = play(&scenario(&text).unwrap(), &[(15.0..f64::MAX, Silent)]);
    assert_eq!(summary.effective_verdict(), Error);
}

#[test]
fn mistakes_are_refused_with_a_fix() {
    let limits = "api: { outage-below: 5s, error-rate-below: 1% }";
    for (text, fix) in [
        (
            format!("steps: [{{ {TRUE}, known-failure: soon }}]"),
            "address of the bug report",
        ),
        (format!("steps: [{{ hold: 1s, {LINK} }}]"), "move it to"),
        (
            format!("steps: [{{ {TRUE} }}, {{ {LINK} }}]"),
            "below the step",
        ),
        (format!("{LINK}\nsteps: [{{ {TRUE} }}]"), "below the step"),
        (
            format!("steps: [{{ hold: {{ nodes: ready, for: 1m, {LINK} }} }}]"),
            "below the step",
        ),
        (
            format!("always: [{{ {limits}, {LINK} }}]\nsteps: [{{ {TRUE} }}]"),
            "an entry of its own",
        ),
    ] {
        let problems = scenario(&text).unwrap_err();
        assert!(problems.contains(fix), "{problems}");
    }
}

#[test]
fn a_check_that_is_false_before_the_first_step_has_reproduced_nothing() {
    let always = format!("{{ node: master1, is: not-ready, {LINK} }}");
    let text = format!("always: [{always}]\nsteps: [{{ hold: 1s }}]");
    assert_result(&text, Error, Error);
}

#[test]
fn the_steps_go_on_after_a_known_violation() {
    let always = format!("always: [{{ api: {{ outage-below: 5s }}, {LINK} }}]");
    assert_result(
        &format!("{always}\nsteps: [{{ hold: 30s }}, {{ {FALSE} }}]"),
        Failed,
        Failed,
    );
}

#[test]
fn a_known_failure_counts_only_if_the_writes_are_seen_to_be_there() {
    let none_lost = "{ writes: { none-lost: true } }";
    for text in [
        format!("always: [{none_lost}]\nsteps: [{{ {FALSE}, {LINK} }}]"),
        format!(
            "always: [{none_lost}, {{ api: {{ outage-below: 5s }}, {LINK} }}]\nsteps: [{{ hold: 30s }}]"
        ),
    ] {
        assert_result(&text, Failed, Passed);
        for trouble in [WriteLost, WritesUnlisted] {
            let timeline = [(5.0..15.0, ApiDown), (9.0..f64::MAX, trouble)];
            let summary = play(&scenario(&text).unwrap(), &timeline);
            assert_eq!(summary.effective_verdict(), Failed, "{text} {trouble:?}");
        }
    }
}
