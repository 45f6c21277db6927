//! Faults: each is injected, verified and reverted.
//!
//! Every fault has a module with all that Quorate knows about it: how it is written in a scenario,
//! how it is injected, proven and reverted. Similar faults share one. The lists of all faults are
//! here: a new fault needs a variant of [`Verb`], and a line in `KEYS` and in `Verb::facts`. If it
//! has no script, `FaultContext::act` must call its functions. What it conflicts with is in the
//! function `conflict`, and `describe` puts a fault into words for plans and reports.
//!
//! `inject` injects and reverts faults, and `active` remembers them.

pub mod active;
mod change_address;
mod definition;
mod disk;
mod eat_memory;
pub(crate) mod etcd;
mod expire;
mod fill_etcd;
mod inject;
mod isolate;
pub(crate) mod key;
mod lease;
mod network;
mod power;
mod service;
mod skew_clock;
mod slow;
mod wipe;

use std::fmt;

pub use crate::model::Verb;
pub(crate) use crate::model::{Direction, Peers};
use crate::model::{Keeper, Layout, Service, Target};
use crate::problem::Problem;
pub(crate) use definition::{Changes, Facts};
use definition::{Done, Script, args};
pub use inject::FaultContext;
use inject::Result;
pub(crate) use inject::{Ended, FaultError, LIMIT};
use key::Key;
pub use lease::LEASE;

/// A step that injects or reverts a fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// What it does.
    pub verb: Verb,
    /// On which machines.
    pub on: Target,
}

/// The steps that inject and revert faults, in the order of the reference.
pub(crate) static KEYS: [&Key; 27] = [
    &power::KILL,
    &power::STOP,
    &power::START,
    &power::REBOOT,
    &power::CRASH,
    &power::PAUSE,
    &power::RESUME,
    &service::STOP,
    &service::KILL,
    &service::START,
    &service::RESTART,
    &service::STOP_UNIT,
    &service::START_UNIT,
    &service::KILL_PROCESS,
    &isolate::KEY,
    &change_address::KEY,
    &network::PARTITION,
    &network::BLOCK,
    &slow::KEY,
    &disk::FILL,
    &disk::SLOW,
    &eat_memory::KEY,
    &fill_etcd::KEY,
    &wipe::KEY,
    &expire::KEY,
    &skew_clock::KEY,
    &inject::RESTORE,
];

/// What the modules of the faults say about a [`Verb`].
pub trait VerbExt {
    /// What Quorate knows about it.
    fn facts(&self) -> Facts;

    /// Its name in scenario files.
    fn as_str(&self) -> &'static str {
        self.facts().name
    }
}

impl VerbExt for Verb {
    fn facts(&self) -> Facts {
        match self {
            Self::Kill
            | Self::Stop
            | Self::Start
            | Self::Reboot
            | Self::Crash
            | Self::Pause
            | Self::Resume => power::facts(self),
            Self::StopService { service }
            | Self::KillService { service }
            | Self::StartService { service }
            | Self::RestartService { service } => service::facts(self, service.as_str()),
            Self::StopUnit { unit } | Self::StartUnit { unit } => service::facts(self, unit),
            Self::KillProcess { name } => service::kill_process(name),
            Self::Isolate => isolate::facts(),
            Self::ChangeAddress => change_address::facts(),
            Self::Partition { from, direction } => network::partition(from, *direction),
            Self::Block { ports, direction } => network::block(ports, *direction),
            Self::Slow { rate, delay, loss } => slow::facts(*rate, *delay, *loss),
            Self::FillDisk { leave } => disk::fill(*leave),
            Self::SlowDisk { rate } => disk::slow(*rate),
            Self::EatMemory { leave } => eat_memory::facts(*leave),
            Self::FillEtcd => fill_etcd::facts(),
            Self::Wipe => wipe::facts(),
            Self::Expire { certificate } => expire::facts(*certificate),
            Self::SkewClock { by } => skew_clock::facts(*by),
            Self::Restore => Facts::brief(&inject::RESTORE),
        }
    }
}

/// The step that reverts a fault. Without one, the fault is over as soon as it has happened.
pub fn inverse(verb: &Verb) -> Option<Verb> {
    verb.facts().inverse
}

/// Whether a step reverts an active fault of the same machine. A machine that boots also starts its
/// systemd units.
pub fn reverts(verb: &Verb, active: &Verb) -> bool {
    let boots = matches!(verb, Verb::Start | Verb::Reboot | Verb::Crash);
    let is_unit = active
        .service()
        .is_some_and(|service| service.keeper() == Keeper::Unit);
    let is_unit = is_unit || matches!(active, Verb::StopUnit { .. });
    (boots && is_unit) || inverse(active).as_ref() == Some(verb)
}

/// Whether `next` cannot be done to a machine on which `active` is active: it would do nothing,
/// fail, or revert it unnoticed.
pub(crate) fn conflict(active: &Verb, next: &Verb) -> bool {
    use Verb::*;
    let (facts, other) = (active.facts(), next.facts());
    let uses = |service| next.service() == Some(service) || other.needs.contains(&service);
    // The kernel may kill a program that has too little memory.
    let needs_memory = |facts: &Facts| {
        facts
            .needs
            .iter()
            .any(|it| matches!(it, Service::Etcd | Service::KubeApiserver))
    };
    match (active, next) {
        _ if facts.name == other.name && facts.subject == other.subject => true,
        // The machine forgets such a fault, or only a part of it.
        (_, Kill | Stop | Reboot | Crash) => facts.inverse == Some(Restore),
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
        (_, Wipe) if facts.disables.contains(&Service::Etcd) => true,
        (Partition { .. } | Block { .. }, Wipe) => facts.risks_etcd,
        (EatMemory { .. }, _) => needs_memory(&other),
        (_, EatMemory { .. }) => needs_memory(&facts),
        // The program could not start with two certificates that have expired.
        (Expire { .. }, Expire { .. }) => true,
        (StopService { service }, _) => uses(*service) && facts.inverse.as_ref() != Some(next),
        // The member's manifest is set aside, so no other fault can do that.
        (FillEtcd, KillService { .. }) => false,
        // No member runs there, or one that starts again has no limit.
        (FillEtcd | Wipe | SlowDisk { .. }, _) => uses(Service::Etcd),
        // `resume` would correct the clock.
        (SkewClock { .. }, Pause) => true,
        // It measures the disk with a file.
        (FillDisk { .. }, SlowDisk { .. }) => true,
        _ => false,
    }
}

/// Why a fault cannot be injected into a cluster with this layout, and what to do instead.
pub(crate) fn impossible(verb: &Verb, layout: &Layout) -> Option<Problem> {
    let name = layout.name;
    if let Some(service) = verb.service()
        && let Keeper::Part(unit) = layout.keeper(service)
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
        .facts()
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
pub fn describe(verb: &Verb, on: &impl fmt::Display) -> String {
    let Facts {
        name,
        subject,
        details,
        ..
    } = verb.facts();
    match subject {
        Some(subject) => format!("{name} {subject} on {on}"),
        None => format!("{name} {on}{details}"),
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&describe(&self.verb, &self.on))
    }
}

#[cfg(test)]
pub(crate) mod tests;
