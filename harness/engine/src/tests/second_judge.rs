//! Runs generated cases, and compares the engine's verdicts with those of the independent evaluator
//! in `tests/judge` (the second judge). Metamorphic tests check that certain changes to a case
//! preserve its verdict.
//!
//! `QUORATE_TEST_CASES` sets the number of cases, and `QUORATE_TEST_SEED` sets the first seed.
//! `QUORATE_TEST_EVENTS` names a file to which the last case's event log is written.

#![allow(clippy::print_stderr)]

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use quorate_builder::topology::LoadOptions;
use quorate_judge::{Clock, Review};
use quorate_model::event::{Event, EventKind, Verdict};
use quorate_reports::report::Summary;
use quorate_steps::check::syntax;
use serde_json::json;
use tempfile::TempDir;

use super::events;
use super::fake_cluster::Anomaly;
use super::generator::{Case, Generator, Step, THRESHOLDS};
use crate::scenario::{Scenario, load_text};

fn variable(name: &str) -> Option<u64> {
    Some(std::env::var(name).ok()?.parse().unwrap())
}

/// Loads generated cases from a temporary directory that contains their topology.
struct Player(TempDir);

impl Player {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        for (name, text) in [
            ("cluster.yaml", include_str!("cluster.yaml")),
            ("workload.yaml", include_str!("workload.yaml")),
        ] {
            std::fs::write(directory.path().join(name), text).unwrap();
        }
        Self(directory)
    }

    /// Returns `None` if the scenario is invalid.
    fn load(&self, case: &Case) -> Option<Scenario> {
        let loaded = load_text(
            &case.to_string(),
            Path::new("generated.yaml"),
            self.0.path(),
            &LoadOptions::default(),
        );
        let scenario = loaded.ok()?.scenario;
        (!crate::plan::check(&scenario).has_errors()).then_some(scenario)
    }

    /// Returns the first valid case of every `one_in`-th seed.
    fn cases(&self, one_in: usize) -> impl Iterator<Item = (u64, Case, Scenario)> {
        let first = variable("QUORATE_TEST_SEED").unwrap_or(0);
        let seeds = first..first + variable("QUORATE_TEST_CASES").unwrap_or(400);
        seeds.step_by(one_in).map(|seed| self.case(seed))
    }

    fn case(&self, seed: u64) -> (u64, Case, Scenario) {
        let mut generator = Generator::new(seed);
        let mut cases = (0..1000).map(|_| generator.case());
        cases
            .find_map(|case| self.load(&case).map(|scenario| (seed, case, scenario)))
            .unwrap()
    }
}

/// Serializes events in the format of a real run, omitting frequent ones that the judge ignores.
pub(super) fn log(scenario: &Scenario, events: &[Event]) -> String {
    let machines = scenario.cluster.machines.values();
    let settings: BTreeMap<_, _> = machines
        .map(|machine| {
            (
                format!("machines.{}", machine.name),
                machine.role.to_string(),
            )
        })
        .collect();
    let mut lines = vec![
        json!({ "kind": "run-started", "text": scenario.text }).to_string(),
        json!({ "kind": "settings", "settings": settings }).to_string(),
    ];
    let is_skip = |event: &Event| matches!(event.kind, EventKind::TolerationsShortened { .. });
    let has_skip = events.iter().any(is_skip);
    let needed = events.iter().filter(|event| match &event.kind {
        EventKind::Pod(pod) => pod.terminating || has_skip,
        EventKind::Progress { .. }
        | EventKind::ComponentLease { .. }
        | EventKind::VirtualIp { .. } => false,
        _ => true,
    });
    lines.extend(needed.map(|event| serde_json::to_string(event).unwrap()));
    lines.join("\n")
}

fn review(case: &Case, scenario: &Scenario) -> Review {
    let events = events(scenario, &case.timeline);
    let log = log(scenario, &events);
    if let Ok(path) = std::env::var("QUORATE_TEST_EVENTS") {
        std::fs::write(path, &log).unwrap();
    }
    let mut review = quorate_judge::review(&log, Clock::Simulated);
    // The looser tolerances for a real clock must accept whatever the simulated ones accept.
    if events.len().is_multiple_of(4) {
        let real = quorate_judge::review(&log, Clock::Real).disagreements;
        review.disagreements.extend(
            real.iter()
                .map(|message| format!("on a real clock: {message}")),
        );
    }
    let code = Summary::of(&events).effective_verdict().exit_code();
    if review.exit_code.is_some_and(|expected| expected != code) {
        review
            .disagreements
            .push(format!("the exit code is {code}"));
    }
    review
}

#[test]
fn both_judges_agree() {
    let (mut decided, mut undecided) = (0, 0);
    let mut exit_codes = BTreeMap::new();
    let mut disputed = Vec::new();
    for (seed, case, scenario) in Player::new().cases(1) {
        let review = review(&case, &scenario);
        decided += review.decided;
        undecided += review.undecided.len();
        *exit_codes.entry(review.exit_code).or_insert(0) += 1;
        if !review.disagreements.is_empty() {
            eprintln!(
                "seed {seed}: {:?}\n{case}\n{:?}\n",
                review.disagreements, case.timeline
            );
            disputed.push(seed);
        }
    }
    eprintln!("{decided} results decided, {undecided} undecided; exit codes: {exit_codes:?}");
    assert!(disputed.is_empty(), "the judges disagree on {disputed:?}");
    assert!(
        undecided <= 10 + decided * 2 / 5,
        "the second judge left too many results undecided"
    );
}

#[test]
fn both_judges_agree_on_runs_that_go_on_or_accept_an_outage() {
    let player = Player::new();
    for (seed, mut case, _) in player.cases(4) {
        case.settings = "keep-going: true\naccept: [{ id: 'outage:worker1', reason: known }]";
        let review = review(&case, &player.load(&case).unwrap());
        assert_eq!(
            review.disagreements, [""; 0],
            "seed {seed}:\n{case}\n{:?}",
            case.timeline
        );
    }
}

/// Each of these seeds once exposed an engine bug or an undocumented rule.
#[test]
fn regression_seeds_match_second_judge() {
    let player = Player::new();
    for seed in [736, 14862, 19557, 21497, 50159, 52057, 73405, 88197] {
        let (_, case, scenario) = player.case(seed);
        assert_eq!(review(&case, &scenario).disagreements, [""; 0], "{case}");
    }
}

/// For each case, applies `prepare`, and asserts that `holds` is true for the reports from before
/// and after `change`.
fn assert_relation(
    prepare: impl Fn(&mut Case),
    change: impl Fn(&mut Case),
    holds: impl Fn(&Summary, &Summary) -> bool,
) {
    let player = Player::new();
    let (mut generated, mut compared) = (0, 0);
    let mut wrong = Vec::new();
    for (seed, mut case, _) in player.cases(10) {
        generated += 1;
        prepare(&mut case);
        let mut changed = case.clone();
        change(&mut changed);
        if changed.to_string() == case.to_string() && changed.timeline == case.timeline {
            continue;
        }
        let Some((scenario, other)) = player.load(&case).zip(player.load(&changed)) else {
            continue;
        };
        compared += 1;
        let before = super::play(&scenario, &case.timeline);
        let after = super::play(&other, &changed.timeline);
        if !holds(&before, &after) {
            eprintln!(
                "seed {seed}: {}: {}\nthen {}: {}\n{case}\n{:?}\n",
                before.verdict, before.reason, after.verdict, after.reason, case.timeline
            );
            wrong.push(seed);
        }
    }
    assert!(wrong.is_empty(), "the verdict has changed for {wrong:?}");
    assert!(
        compared >= generated / 10,
        "the change applies to only {compared} of {generated} cases"
    );
}

fn is_same(before: &Summary, after: &Summary) -> bool {
    (before.verdict, before.effective_verdict()) == (after.verdict, after.effective_verdict())
}

fn is_no_better(before: &Summary, after: &Summary) -> bool {
    before.verdict == Verdict::Passed || after.verdict != Verdict::Passed
}

#[test]
fn no_op_step_preserves_verdict() {
    let nothing = Step::Other("run: { command: sleep 0, within: 1m }".to_owned());
    // Kubelets must report again after a command. The final `hold` keeps that wait from extending
    // the run.
    assert_relation(
        |case| case.steps.push(Step::Other("hold: 25s".to_owned())),
        |case| case.steps.insert(case.steps.len() - 1, nothing.clone()),
        is_same,
    );
}

#[test]
fn swapping_partition_sides_preserves_verdict() {
    assert_relation(
        |_| (),
        |case| {
            // `restore` would revert other faults too.
            let text = case.to_string();
            if text.matches("partition").count() > 1 || text.contains("isolate") {
                return;
            }
            for step in &mut case.steps {
                if let Step::Partition(sides) | Step::Heal(sides) = step {
                    sides.reverse();
                }
            }
        },
        is_same,
    );
}

#[test]
fn reordering_invariants_preserves_verdict() {
    assert_relation(|_| (), |case| case.always.reverse(), is_same);
}

#[test]
fn stricter_threshold_never_turns_failure_into_pass() {
    assert_relation(
        |_| (),
        |case| {
            case.always
                .iter_mut()
                .for_each(|entry| entry.limit -= entry.limit / 3);
        },
        is_no_better,
    );
}

#[test]
fn longer_outage_never_turns_failure_into_pass() {
    let outages = [
        Anomaly::ApiDown,
        Anomaly::AppDown,
        Anomaly::ReadOnly,
        Anomaly::WatchStalls,
    ];
    assert_relation(
        |case| {
            // Remove everything that a longer outage could affect: other anomalies that it could
            // mask, and checks that expect an outage or wait for its end.
            case.timeline
                .retain(|entry| outages.contains(&entry.1) && entry.0.start > 0.0);
            case.steps.retain(|step| !matches!(step, Step::Other(text) if ["expect:", "for:", "-pod:"].iter().any(|word| text.contains(word))));
            case.steps.push(Step::Other("hold: 25s".to_owned()));
        },
        |case| {
            case.timeline
                .iter_mut()
                .for_each(|entry| entry.0.end += 3.0);
        },
        is_no_better,
    );
}

#[test]
fn second_judge_covers_every_check() {
    for field in syntax::INVARIANT
        .tables
        .iter()
        .map(|table| &table.fields[0])
    {
        let known = quorate_judge::CHECKS
            .iter()
            .find(|check| check.0 == field.name);
        let (name, words) = known.unwrap_or_else(|| panic!("add `{}` to tests/judge", field.name));
        let schema = (field.schema)();
        let short = schema["anyOf"].get(0).unwrap_or(&schema);
        for word in short["enum"].as_array().into_iter().flatten() {
            assert!(
                words.iter().any(|known| word == known),
                "add `{name}: {word}` to tests/judge"
            );
        }
    }
}

#[test]
fn second_judge_and_generator_cover_every_threshold() {
    let schema = crate::scenario::SCENARIO.schema();
    let mut thresholds = BTreeSet::new();
    for entry in schema["properties"]["always"]["items"]["anyOf"]
        .as_array()
        .unwrap()
    {
        let Some(subject) = entry["required"][0].as_str() else {
            continue;
        };
        let keys = entry["properties"][subject]["properties"]
            .as_object()
            .unwrap()
            .keys();
        thresholds.extend(keys.map(|key| (subject, key.as_str())));
    }
    thresholds.retain(|(_, key)| !quorate_judge::CLIENT_KEYS.contains(key));
    let known = quorate_judge::THRESHOLDS
        .iter()
        .flat_map(|(subject, keys)| keys.iter().map(|key| (*subject, *key)));
    assert_eq!(
        thresholds,
        known.collect(),
        "add the threshold to tests/judge"
    );
    for (_, key) in thresholds {
        assert!(
            THRESHOLDS.iter().any(|template| template.contains(key)),
            "add `{key}` to generator.rs"
        );
    }
}
