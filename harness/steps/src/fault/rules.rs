//! Which step reverts which fault, and which faults exclude each other.

use std::fmt;

use quorate_model::problem::Problem;
use quorate_model::{FaultAction, Layout, Service, Supervisor};

use super::definition::FaultSpec;
use super::registry::FaultActionExt;

/// What `restore` calls a fault: the stopped service, the name of a custom fault, or else its
/// step.
pub fn short_name(fault: &FaultAction) -> String {
    let is_named = ["stop-service", "fault"].contains(&fault.as_str());
    let subject = fault.spec().subject.filter(|_| is_named);
    subject.unwrap_or_else(|| fault.as_str().to_owned())
}

/// Whether `restore` ends a fault, given the value of its key `only`.
pub(super) fn is_selected(fault: &FaultAction, only: Option<&str>) -> bool {
    only.is_none_or(|only| {
        only == fault.as_str() || only.trim_end_matches(".service") == short_name(fault)
    })
}

/// The verb that reverts a fault. Without one, the fault is over as soon as it has happened.
pub fn inverse(verb: &FaultAction) -> Option<FaultAction> {
    verb.spec().inverse
}

/// Whether a step reverts an active fault of the same machine. A machine that boots also starts its
/// systemd units.
pub fn reverts(verb: &FaultAction, active: &FaultAction) -> bool {
    let boots = matches!(
        verb,
        FaultAction::Start | FaultAction::Reboot | FaultAction::Crash
    );
    let is_unit = active
        .service()
        .is_some_and(|service| service.supervisor() == Supervisor::Unit);
    let is_unit = is_unit || matches!(active, FaultAction::StopUnit { .. });
    (boots && is_unit) || inverse(active).as_ref() == Some(verb)
}

/// Whether two faults do the same to the same thing. A machine or a pod can have only one of them.
pub(super) fn is_repetition(one: &FaultAction, other: &FaultAction) -> bool {
    let one = one.spec();
    let other = other.spec();
    one.name == other.name && one.subject == other.subject
}

/// Whether `next` cannot be done to a machine on which `active` is active: it would do nothing,
/// fail, or revert it unnoticed.
pub fn conflict(active: &FaultAction, next: &FaultAction) -> bool {
    use FaultAction::*;
    let spec = active.spec();
    let other = next.spec();
    let uses = |service| next.service() == Some(service) || other.needs.contains(&service);
    // The kernel may kill a program that has too little memory.
    let needs_memory = |spec: &FaultSpec| {
        spec.needs
            .iter()
            .any(|it| matches!(it, Service::Etcd | Service::KubeApiserver))
    };
    match (active, next) {
        // Only the API knows whether the labels still mean the same pods.
        (InPods { .. }, InPods { .. }) => false,
        _ if is_repetition(active, next) => true,
        _ if spec.excludes.is_some_and(|excludes| excludes(next)) => true,
        // The machine forgets such a fault, or only a part of it.
        (_, Kill | Stop | Reboot | Crash) => spec.inverse == Some(Restore) && !spec.outlasts_boot,
        // Other faults of the network find its interface by the address, and an etcd member cannot
        // join again.
        (
            ChangeAddress,
            Isolate | Partition { .. } | Block { .. } | Slow { .. } | FillEtcd | Wipe,
        )
        | (
            Isolate | Partition { .. } | Block { .. } | Slow { .. } | FillEtcd | Wipe,
            ChangeAddress,
        ) => true,
        // Without a cable there is no traffic to drop, and an etcd member cannot join again.
        (Isolate, Partition { .. } | Block { .. } | Slow { .. } | FillEtcd) => true,
        (_, Wipe) if active.disables().contains(&Service::Etcd) => true,
        (Partition { .. } | Block { .. }, Wipe) => spec.risks_etcd,
        (EatMemory { .. }, _) => needs_memory(&other),
        (_, EatMemory { .. }) => needs_memory(&spec),
        (StopService { service }, _) => uses(*service) && spec.inverse.as_ref() != Some(next),
        (StopUnit { .. }, _) => {
            let needs_unit =
                spec.subject == other.subject || active.disables().into_iter().any(uses);
            needs_unit && spec.inverse.as_ref() != Some(next)
        }
        // The member's manifest is set aside, so no other fault can do that.
        (FillEtcd, KillService { .. }) => false,
        // No member runs there, or one that starts again has no limit.
        (FillEtcd | Wipe | SlowDisk { pods: None, .. }, _) => uses(Service::Etcd),
        // A pod that is killed or deleted comes back without the limit.
        (SlowDisk { pods, .. }, _) => other.inverse.is_none() && other.pods == *pods,
        _ => false,
    }
}

/// Why a fault cannot be injected into a cluster with this layout, and what to do instead.
pub fn impossible(verb: &FaultAction, layout: &Layout) -> Option<Problem> {
    let name = layout.name;
    if let Some(service) = verb.service()
        && let Supervisor::Part(unit) = layout.supervisor(service)
    {
        let fix = match service {
            Service::Etcd => {
                "write `block: { on: MACHINE, ports: [2380] }`, which cuts the member off"
                    .to_owned()
            }
            _ => format!(
                "write `kill-process: {{ on: MACHINE, name: {name} }}`, which kills all of them"
            ),
        };
        return Some(Problem::new(
            format!(
                "{name} runs {service} as a part of `{unit}`, so it cannot be controlled alone"
            ),
            fix,
        ));
    }
    let instead = verb
        .spec()
        .without_kubeadm
        .filter(|_| *layout != *Layout::KUBEADM)?;
    Some(Problem::new(
        format!(
            "`{}` works only with kubeadm, not with {name}",
            verb.as_str()
        ),
        instead,
    ))
}

/// A step as a person says it: `kill master2`, `stop-service etcd on master2`, `partition master1
/// from master2, master3`.
pub fn describe(verb: &FaultAction, on: &impl fmt::Display) -> String {
    let name = verb.as_str();
    let FaultSpec {
        subject,
        details,
        pods,
        ..
    } = verb.spec();
    match subject {
        Some(subject) if pods.is_some() => format!("{name} {subject} on {on}{details}"),
        Some(subject) => format!("{name} {subject} on {on}"),
        None => format!("{name} {on}{details}"),
    }
}
