//! Tests of verdicts, without machines: the text of a scenario and a timeline of troubles go in,
//! and the report comes out. The clock is paused, so minutes pass in milliseconds.

mod applications;
mod attacks;
mod clients;
mod console;
mod generator;
mod known_failures;
mod language;
mod progress;
mod properties;
mod rust;
mod second_judge;
mod time_limits;
mod verdicts;
mod world;

use std::time::Duration;

use quorate_builder::topology::LoadOptions;
use quorate_model::event::{Event, Verdict};
use quorate_model::record::Recorder;
use quorate_reports::report::Summary;
use quorate_syntax::Rendering;
use tokio_util::sync::CancellationToken;
use world::{Script, Timeline};

use crate::failure::{Failure, last_event};
use crate::scenario::{LoadedScenario, Scenario, load};
use crate::{Engine, Monitor, record_plan};

/// Reads a scenario without `name`. Without `topology`, it gets `cluster.yaml`.
fn scenario(text: &str) -> Result<Scenario, String> {
    loaded(text).map(|loaded| loaded.scenario)
}

/// The same with its warnings.
fn loaded(text: &str) -> Result<LoadedScenario, String> {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(folder.path().join(name), text).unwrap();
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
        &folder.path().join("scenario.yaml"),
        &LoadOptions::default(),
    );
    loaded.map_err(|problems| problems.render(Rendering::Plain))
}

/// Runs a scenario in the scripted world, and returns its report.
fn play(scenario: &Scenario, timeline: &Timeline) -> Summary {
    Summary::of(&events(scenario, timeline))
}

/// Runs a scenario in the scripted world, and returns its event log.
fn events(scenario: &Scenario, timeline: &Timeline) -> Vec<Event> {
    events_of(scenario, timeline, None, async |engine| {
        engine.take_all().await
    })
}

/// The same with other steps.
fn events_of(
    scenario: &Scenario,
    timeline: &Timeline,
    console: Option<&dyn crate::console::Console>,
    steps: impl AsyncFnOnce(&Engine<'_>) -> Result<(), Failure>,
) -> Vec<Event> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap();
    runtime.block_on(async {
        let recorder = Recorder::simulated("2026-11-23T06:00:00Z".parse().unwrap());
        let mut events = recorder.follow();
        let cancel = CancellationToken::new();
        let monitor = Monitor::new(&recorder, &scenario.cluster);
        let world = Script::new(scenario, timeline, &recorder, &cancel);
        let engine =
            Engine::new(scenario, &world, &monitor, &recorder, &cancel, 1).with_console(console);
        record_plan(scenario, &recorder);
        let run = async {
            engine.check_health().await?;
            // What the health check has seen must be older than the first step.
            tokio::time::sleep(Duration::from_millis(1)).await;
            world.begun.set(Some(recorder.now()));
            engine.run(steps(&engine)).await
        };
        let ended = tokio::select! {
            biased;
            ended = run => ended,
            never = world.observe() => match never {},
        };
        recorder.record(last_event(ended));
        std::iter::from_fn(|| events.try_recv().ok()).collect()
    })
}

/// Asserts the verdict of a scenario, and a part of its reason.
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
