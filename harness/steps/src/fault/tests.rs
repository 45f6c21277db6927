//! Tests for properties of all registered faults, and for the conflict rules.

use std::collections::BTreeSet;

use quorate_builder::topology::LoadOptions;
use quorate_engine::scenario::load;
use quorate_model::{Direction, FaultMode, Service};
use serde_json::json;

use super::definition::Mechanism;
use super::key::ValueSyntax;
use super::testing::action;
use super::*;

/// The action of each step's example, in registry order.
pub(super) fn example_actions() -> Vec<FaultAction> {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("scenario.yaml");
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
        .map(|step| step.fault().unwrap().action.clone())
        .collect()
}

#[test]
fn registry_has_no_duplicate_names() {
    let names: BTreeSet<&str> = KEYS.iter().map(|key| key.name()).collect();
    assert_eq!(names.len(), KEYS.len());
}

#[test]
fn schema_has_a_short_form_only_if_the_decoder_has_one() {
    for key in KEYS {
        let (wrong, right) = match key.value {
            ValueSyntax::Machines => continue,
            ValueSyntax::Mapping(_) => (key.short_schema(), "schema"),
            ValueSyntax::Short(..) => (key.schema(), "short_schema"),
        };
        let name = key.name();
        assert!((key.field.schema)() != wrong, "use `{right}` for `{name}`");
    }
}

#[test]
fn registered_faults_implement_inject_and_revert() {
    for fault in example_actions()
        .into_iter()
        .filter(|fault| !fault.reverts())
    {
        let spec = spec(&fault);
        assert!(!matches!(spec.mechanism, Mechanism::None), "{fault}");
        assert_eq!(inverse(&fault).is_some(), fault.lasts(), "{fault}");
        if let Some(inverse) = inverse(&fault) {
            assert!(inverse.reverts() && inverse.ends(&fault), "{fault}");
            let has_revert = !matches!(spec.mechanism, Mechanism::Code { revert: None, .. });
            assert!(has_revert || inverse.boots(), "{fault}");
        }
    }
}

/// `quorate clean` reverts faults that it has read from a ledger.
#[test]
fn recorded_faults_keep_their_effects_and_their_spec() {
    let others = [
        "block: { pods: app=db, ports: [80], direction: in }",
        "slow: { delay: 1500ms, loss: 5% }",
        "skew-clock: { by: -5m }",
        "stop-service: { service: cron }",
    ];
    for mut fault in example_actions().into_iter().chain(others.map(action)) {
        let text = serde_json::to_string(&fault).unwrap();
        let recorded: FaultAction = serde_json::from_str(&text).unwrap();
        fault.commands = None;
        assert_eq!(recorded, fault, "{text}");
        let spec = spec(&recorded);
        assert_eq!((spec.mode, spec.effects), (fault.mode, fault.effects));
    }
}

#[test]
fn commands_of_custom_faults_are_not_recorded() {
    let fault = action("fault: { name: a, inject: echo hunter2, verify: b, revert: c }");
    assert!(fault.commands.is_some());
    assert!(!json!(fault).to_string().contains("hunter2"));
}

#[test]
fn recorded_fault_without_a_mode_is_rejected() {
    assert!(serde_json::from_value::<FaultAction>(json!({ "verb": "kill" })).is_err());
}

#[test]
fn spec_of_unknown_fault_is_empty() {
    for name in ["from-another-version", "stop-service"] {
        let spec = spec(&FaultAction {
            name: name.to_owned(),
            mode: FaultMode::Lasting,
            ..FaultAction::default()
        });
        assert!(matches!(spec.mechanism, Mechanism::None));
    }
}

#[test]
fn effects_depend_on_the_parameters() {
    use Effect::*;
    let blocked = |port| PortsBlocked {
        ports: vec![port],
        direction: Direction::Both,
    };
    let kubelet = vec![ServiceStopped(Service::Kubelet), UnitStopped];
    for (step, effects) in [
        ("block: { ports: [80] }", vec![blocked(80)]),
        (
            "block: { ports: [2380] }",
            vec![blocked(2380), EtcdImpaired],
        ),
        (
            "stop-service: { service: etcd }",
            vec![ServiceStopped(Service::Etcd)],
        ),
        ("stop-service: { service: etcd.service }", vec![UnitStopped]),
        ("stop-service: { service: kubelet }", kubelet.clone()),
        ("stop-service: { service: kubelet.service }", kubelet),
    ] {
        assert_eq!(action(step).effects, effects, "{step}");
    }
}

#[test]
fn faults_in_pods_have_no_effect_on_their_machine() {
    for (step, effects) in [
        ("pause: { pods: app=db }", vec![Effect::PodsFrozen]),
        ("kill-pod: { pods: app=db }", vec![Effect::PodsKilled]),
        ("isolate: { pods: app=db }", vec![]),
        ("block: { pods: app=db, ports: [2380] }", vec![]),
        ("fill-disk: { pods: app=db }", vec![]),
    ] {
        assert_eq!(action(step).effects, effects, "{step}");
    }
}

#[test]
fn conflict_follows_from_effects_and_requirements() {
    let stop_kubelet = "stop-service: { service: kubelet.service }";
    let stop_cron = "stop-service: { service: cron }";
    let slow = "slow: { rate: 1mbit }";
    for (active, next, expected) in [
        ("isolate", slow, true),
        (slow, "isolate", false),
        ("isolate", "slow: { pods: app=db, rate: 1mbit }", false),
        ("block: { ports: [2380] }", "wipe", true),
        ("block: { ports: [80] }", "wipe", false),
        (stop_kubelet, "restart-service: { service: etcd }", true),
        (stop_cron, "kill-service: { service: cron }", true),
        (stop_cron, "crash", false),
        (slow, "crash", true),
    ] {
        let found = conflict(&action(active), &action(next));
        assert_eq!(found, expected, "{active}, then {next}");
    }
}
