//! Collects timing data for `ci/timing`.
//!
//! If `QUORATE_TEST_TIMING` is set to a path, one JSON line is appended to that file for each wait
//! and for each cluster that a test builds.

use std::fs::File;
use std::io::Write;

use quorate_model::event::{Event, EventKind, Verdict};
use serde_json::{Value, json};

/// Records the duration of each span of a run, and whether the run built a cluster.
pub(crate) fn record_run(events: &[Event]) {
    for (title, seconds, _) in ended_spans(events) {
        record_wait(title, seconds);
    }
    if has_built_cluster(events) {
        record_cluster();
    }
}

/// Records the time that the test spent waiting for `title`.
pub fn record_wait(title: &str, seconds: f64) {
    append(json!({ "wait": title, "seconds": seconds }));
}

/// Records that the test built a cluster.
pub fn record_cluster() {
    append(json!({ "cluster": true }));
}

/// Whether `kubeadm init` succeeded during the run.
pub(crate) fn has_built_cluster(events: &[Event]) -> bool {
    ended_spans(events)
        .any(|(title, _, verdict)| title == "initialize the cluster" && verdict == Verdict::Passed)
}

/// Returns the title, duration in seconds and verdict of each completed span.
fn ended_spans(events: &[Event]) -> impl Iterator<Item = (&str, f64, Verdict)> {
    let title_of = move |ended| {
        events.iter().find_map(|event| match &event.kind {
            EventKind::SpanStarted { span, title, .. } if span == ended => Some(title.as_str()),
            _ => None,
        })
    };
    events.iter().filter_map(move |event| match &event.kind {
        EventKind::SpanEnded {
            span,
            took,
            verdict,
            ..
        } => Some((title_of(span)?, took.as_secs_f64(), *verdict)),
        _ => None,
    })
}

fn append(mut entry: Value) {
    let Some(path) = std::env::var_os("QUORATE_TEST_TIMING") else {
        return;
    };
    entry["test"] = std::env::var("NEXTEST_TEST_NAME").ok().into();
    let mut file = File::options()
        .create(true)
        .append(true)
        .open(path)
        .unwrap();
    // Use a single write, so that lines from parallel tests do not interleave.
    file.write_all(format!("{entry}\n").as_bytes()).unwrap();
}
