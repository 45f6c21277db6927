//! Compares the engine with the second judge in `tests/judge`, and with itself, on generated cases.
//!
//! `QUORATE_TEST_CASES` sets the number of cases, and `QUORATE_TEST_SEED` the seed of the first.
//! `QUORATE_TEST_EVENTS` names a file for the event log of the last one.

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

/// Plays cases. Its directory has their topology.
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

    /// None if the scenario is invalid.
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

    /// The first valid case of each seed, for one in so many seeds.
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

/// The event log as a real run writes it, without the frequent events that the second judge ignores.
fn log(scenario: &Scenario, events: &[Event]) -> String {
    let machines = scenario.cluster.machines.values();
    let settings: BTreeMap<_, _> = machines
        .map(|it| (format!("machines.{}", it.name), it.role.to_string()))
        .collect();
    let mut lines = vec![
        json!({ "kind": "run-started", "text": scenario.text }).to_string(),
        json!({ "kind": "settings", "settings": settings }).to_string(),
    ];
    let needed = events.iter().filter(|it| {
        !matches!(
            it.what,
            EventKind::Pod(_)
                | EventKind::Progress { .. }
                | EventKind::ComponentLease { .. }
                | EventKind::VirtualIp { .. }
        )
    });
    lines.extend(needed.map(|it| serde_json::to_string(it).unwrap()));
    lines.join("\n")
}

fn review(case: &Case, scenario: &Scenario) -> Review {
    let events = events(scenario, &case.timeline);
    let log = log(scenario, &events);
    if let Ok(path) = std::env::var("QUORATE_TEST_EVENTS") {
        std::fs::write(path, &log).unwrap();
    }
    let mut review = quorate_judge::review(&log, Clock::Simulated);
    // What is right on a simulated clock is also right with the tolerances for a real one.
    if events.len().is_multiple_of(4) {
        let real = quorate_judge::review(&log, Clock::Real).disagreements;
        review
            .disagreements
            .extend(real.iter().map(|it| format!("on a real clock: {it}")));
    }
    let code = Summary::of(&events).effective_verdict().exit_code();
    if review.exit_code.is_some_and(|it| it != code) {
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
    assert!(undecided <= 10 + decided * 2 / 5, "too much is undecided");
}

/// Each of these seeds has shown a bug of the engine, or a rule that the reference lacked.
#[test]
fn old_disputes_stay_settled() {
    let player = Player::new();
    for seed in [736, 14862, 19557, 21497, 50159, 52057, 73405, 88197] {
        let (_, case, scenario) = player.case(seed);
        assert_eq!(review(&case, &scenario).disagreements, [""; 0], "{case}");
    }
}

/// Prepares each case, changes it, and compares the reports from before and after the change.
fn assert_relation(
    prepare: impl Fn(&mut Case),
    change: impl Fn(&mut Case),
    holds: impl Fn(&Summary, &Summary) -> bool,
) {
    let player = Player::new();
    let mut wrong = Vec::new();
    for (seed, mut case, _) in player.cases(10) {
        prepare(&mut case);
        let mut changed = case.clone();
        change(&mut changed);
        if changed.to_string() == case.to_string() && changed.timeline == case.timeline {
            continue;
        }
        let Some((scenario, other)) = player.load(&case).zip(player.load(&changed)) else {
            continue;
        };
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
}

fn is_same(before: &Summary, after: &Summary) -> bool {
    (before.verdict, before.effective_verdict()) == (after.verdict, after.effective_verdict())
}

fn is_no_better(before: &Summary, after: &Summary) -> bool {
    before.verdict == Verdict::Passed || after.verdict != Verdict::Passed
}

#[test]
fn a_step_that_does_nothing_changes_no_verdict() {
    let nothing = Step::Other("run: { command: sleep 0, within: 1m }".to_owned());
    // Kubelets must report again after a command. The `hold` keeps that from moving the end of the run.
    assert_relation(
        |case| case.steps.push(Step::Other("hold: 25s".to_owned())),
        |case| case.steps.insert(case.steps.len() - 1, nothing.clone()),
        is_same,
    );
}

#[test]
fn a_partition_from_its_other_side_changes_no_verdict() {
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
fn the_order_of_the_invariants_changes_no_verdict() {
    assert_relation(|_| (), |case| case.always.reverse(), is_same);
}

#[test]
fn a_stricter_limit_never_makes_a_run_pass() {
    assert_relation(
        |_| (),
        |case| {
            case.always
                .iter_mut()
                .for_each(|it| it.limit -= it.limit / 3);
        },
        is_no_better,
    );
}

#[test]
fn a_longer_outage_never_makes_a_run_pass() {
    let outages = [
        Anomaly::ApiDown,
        Anomaly::AppDown,
        Anomaly::ReadOnly,
        Anomaly::WatchStalls,
    ];
    assert_relation(
        |case| {
            // An outage may hide another trouble. A check may ask for it, or wait for its end.
            case.timeline
                .retain(|it| outages.contains(&it.1) && it.0.start > 0.0);
            case.steps.retain(|step| !matches!(step, Step::Other(it) if ["expect:", "for:", "-pod:"].iter().any(|word| it.contains(word))));
            case.steps.push(Step::Other("hold: 25s".to_owned()));
        },
        |case| case.timeline.iter_mut().for_each(|it| it.0.end += 3.0),
        is_no_better,
    );
}

#[test]
fn the_second_judge_knows_every_check() {
    for field in syntax::INVARIANT.tables.iter().map(|it| &it.fields[0]) {
        let known = quorate_judge::CHECKS.iter().find(|it| it.0 == field.name);
        let (name, words) = known.unwrap_or_else(|| panic!("add `{}` to tests/judge", field.name));
        let schema = (field.schema)();
        let short = schema["anyOf"].get(0).unwrap_or(&schema);
        for word in short["enum"].as_array().into_iter().flatten() {
            assert!(
                words.iter().any(|it| word == it),
                "add `{name}: {word}` to tests/judge"
            );
        }
    }
}

#[test]
fn the_second_judge_and_the_generator_know_every_limit() {
    let schema = crate::scenario::SCENARIO.schema();
    let mut limits = BTreeSet::new();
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
        limits.extend(keys.map(|key| (subject, key.as_str())));
    }
    limits.retain(|(_, key)| !quorate_judge::CLIENT_KEYS.contains(key));
    let known = quorate_judge::THRESHOLDS
        .iter()
        .flat_map(|(subject, keys)| keys.iter().map(|key| (*subject, *key)));
    assert_eq!(limits, known.collect(), "add the limit to tests/judge");
    for (_, key) in limits {
        assert!(
            THRESHOLDS.iter().any(|it| it.contains(key)),
            "add `{key}` to generator.rs"
        );
    }
}
