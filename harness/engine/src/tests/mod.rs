//! Verdict tests against the fake cluster. Each takes a scenario and a timeline of anomalies, and
//! asserts on the report. Tokio's clock is paused, so minutes pass in milliseconds.

mod applications;
mod attacks;
mod clients;
mod everyday;
mod fake_cluster;
mod generator;
mod known_failures;
mod language;
mod progress;
mod properties;
mod rust;
mod second_judge;
mod time_limits;
mod verdicts;

use fake_cluster::{Timeline, events_of};
use quorate_builder::topology::LoadOptions;
use quorate_model::event::{Event, Verdict};
use quorate_reports::report::Summary;
use quorate_syntax::Rendering;

use crate::scenario::{LoadedScenario, Scenario, load};

/// Loads a scenario, adding `name`. The topology defaults to `cluster.yaml`.
fn scenario(text: &str) -> Result<Scenario, String> {
    loaded(text).map(|loaded| loaded.scenario)
}

/// Like [`scenario`], but also returns the warnings.
fn loaded(text: &str) -> Result<LoadedScenario, String> {
    let directory = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(directory.path().join(name), text).unwrap();
    let topology = if text.contains("topology:") {
        ""
    } else {
        "topology: ./cluster.yaml\n"
    };
    write("cluster.yaml", include_str!("cluster.yaml"));
    write("workload.yaml", include_str!("workload.yaml"));
    write(
        "scenario.yaml",
        &format!("name: scripted\n{topology}{}", textwrap::dedent(text)),
    );
    let loaded = load(
        &directory.path().join("scenario.yaml"),
        &LoadOptions::default(),
    );
    loaded.map_err(|problems| problems.render(Rendering::Plain))
}

/// Runs a scenario against the fake cluster, and returns its report.
fn play(scenario: &Scenario, timeline: &Timeline) -> Summary {
    Summary::of(&events(scenario, timeline))
}

/// Runs a scenario against the fake cluster, and returns its event log.
fn events(scenario: &Scenario, timeline: &Timeline) -> Vec<Event> {
    events_of(scenario, timeline, None, async |engine| {
        engine.take_all().await
    })
}

/// Runs a scenario, and asserts its verdict and a substring of the reason.
#[track_caller]
fn assert_verdict(text: &str, timeline: &Timeline, verdict: Verdict, reason: &str) -> Summary {
    let summary = play(
        &scenario(text).unwrap_or_else(|problems| panic!("{problems}")),
        timeline,
    );
    assert!(
        summary.verdict == verdict && summary.reason.contains(reason),
        "{text}\n{timeline:?}\nexpected {verdict}: …{reason}…\n but got {}: {}",
        summary.verdict,
        summary.reason
    );
    summary
}
