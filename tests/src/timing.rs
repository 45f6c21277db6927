//! Records what tests wait for and which clusters they build, for `ci/timing`.
//!
//! If `QUORATE_TEST_TIMING` names a file, it gets one JSON object for each wait and each cluster.

use std::fs::File;
use std::io::Write;

use quorate_model::event::{Event, EventKind, Verdict};
use serde_json::{Value, json};

/// Records all spans of a run, and its cluster if it has built one.
pub(crate) fn record_run(events: &[Event]) {
    for (title, seconds, _) in ended_spans(events) {
        record_wait(title, seconds);
    }
    if has_built_cluster(events) {
        record_cluster();
    }
}

/// Records that the test has waited for something.
pub fn record_wait(title: &str, seconds: f64) {
    append(json!({ "wait": title, "seconds": seconds }));
}

/// Records that the test has built a whole cluster.
pub fn record_cluster() {
    append(json!({ "cluster": true }));
}

/// Whether `kubeadm init` has succeeded in a run.
pub(crate) fn has_built_cluster(events: &[Event]) -> bool {
    ended_spans(events)
        .any(|(title, _, verdict)| title == "initialize the cluster" && verdict == Verdict::Passed)
}

/// The title, the seconds and the verdict of each span that has ended.
fn ended_spans(events: &[Event]) -> impl Iterator<Item = (&str, f64, Verdict)> {
    let title_of = move |ended| {
        events.iter().find_map(|event| match &event.what {
            EventKind::SpanStarted { span, title, .. } if span == ended => Some(title.as_str()),
            _ => None,
        })
    };
    events.iter().filter_map(move |event| match &event.what {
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
    // One write, so that the lines of parallel tests do not mix.
    file.write_all(format!("{entry}\n").as_bytes()).unwrap();
}
