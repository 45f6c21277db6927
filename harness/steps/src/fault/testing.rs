//! Builds faults from their declarations, for tests in all crates.

use std::path::Path;

use quorate_model::source::Source;
use quorate_model::{FaultAction, Role};
use quorate_syntax::{Rendering, Scope, finish, yaml};

/// Decodes a step written without its target, such as `kill` or `stop-service: { service: etcd }`.
/// Parameters can refer to the machines `master1` to `master3`, `worker1`, `worker2` and
/// `balancer`.
///
/// # Panics
/// If the step is invalid.
pub fn action(step: &str) -> FaultAction {
    let (key, value) = match step.split_once(": {") {
        Some((key, parameters)) => (key, format!("{{ on: master4, {parameters}")),
        None => (step, "master4".to_owned()),
    };
    // Target master4, so that all the other machines remain available as partition peers.
    let machines = [
        ("master1", Role::Master),
        ("master2", Role::Master),
        ("master3", Role::Master),
        ("master4", Role::Master),
        ("worker1", Role::Worker),
        ("worker2", Role::Worker),
        ("balancer", Role::Balancer),
    ];
    let machines = machines.map(|(name, role)| (name.into(), Some(role)));
    let scope = Scope {
        machines: machines.into_iter().collect(),
        complete: true,
        ..Scope::default()
    };
    let decoded = finish(|problems| {
        let node = yaml::parse(&Source::new(Path::new("step.yaml"), &value), problems)?;
        super::decode(key, &node, &scope, problems)
    });
    match decoded {
        Ok((fault, _)) => fault.action,
        Err(problems) => panic!("`{step}`: {}", problems.render(Rendering::Plain)),
    }
}
