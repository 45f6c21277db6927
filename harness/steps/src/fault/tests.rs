use std::collections::BTreeSet;
use std::time::Duration;

use jiff::SignedDuration;
use quorate_builder::topology::LoadOptions;
use quorate_engine::scenario::load;
use quorate_model::{CustomFault, Direction, FaultAction, Peers};
use serde_json::json;

use super::*;

/// What the examples of all steps do, in the order of the reference.
pub(super) fn all() -> Vec<FaultAction> {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("scenario.yaml");
    let steps: String = KEYS
        .iter()
        .map(|key| format!("  - {}\n", key.field.example))
        .collect();
    std::fs::write(
        &file,
        format!("name: all\ntopology: stacked-3\nsteps:\n{steps}"),
    )
    .unwrap();
    let scenario = load(&file, &LoadOptions::default()).unwrap().scenario;
    scenario
        .steps
        .iter()
        .map(|step| step.fault().unwrap().verb.clone())
        .collect()
}

#[test]
fn every_step_has_the_name_of_its_verb() {
    let steps: Vec<&str> = KEYS.iter().map(|key| key.name()).collect();
    assert_eq!(
        steps,
        all().iter().map(FaultAction::as_str).collect::<Vec<_>>()
    );
    assert_eq!(steps.iter().collect::<BTreeSet<_>>().len(), steps.len());
}

#[test]
fn every_fault_is_reverted_by_a_step_that_reverts_it() {
    for verb in all() {
        assert_eq!(verb.lasts(), inverse(&verb).is_some(), "{verb:?}");
        if let Some(inverse) = inverse(&verb) {
            assert!(
                inverse.reverts() && reverts(&inverse, &verb),
                "{verb:?} by {inverse:?}"
            );
            assert!(!verb.reverts(), "{verb:?} would need to be reverted itself");
        }
    }
}

#[test]
fn verbs_are_written_to_events_and_read_back() {
    let others = [
        FaultAction::Partition {
            from: Peers::Others,
            direction: Direction::In,
        },
        FaultAction::Slow {
            rate: None,
            delay: Some(Duration::from_millis(1500)),
            loss: Some(5),
        },
        FaultAction::SkewClock {
            by: SignedDuration::from_mins(-5),
        },
    ];
    for mut verb in all().into_iter().chain(others) {
        let text = serde_json::to_string(&verb).unwrap();
        assert!(
            text.starts_with(&format!(r#"{{"verb":"{}""#, verb.as_str())),
            "{text}"
        );
        if let FaultAction::Custom(fault) = &mut verb {
            *fault = CustomFault {
                name: fault.name.clone(),
                ..CustomFault::default()
            };
        }
        assert_eq!(
            serde_json::from_str::<FaultAction>(&text).unwrap(),
            verb,
            "{text}"
        );
    }
}

#[test]
fn a_known_verb_without_its_parameters_is_an_error() {
    assert!(serde_json::from_value::<FaultAction>(json!({ "verb": "stop-service" })).is_err());
}
