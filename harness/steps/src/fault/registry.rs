//! The list of all faults, and how to find one in it.

use quorate_model::{FaultAction, Service};

use super::definition::FaultSpec;
use super::key::Key;

/// The steps that inject and revert faults, in the order of the reference.
pub static KEYS: &[&Key] = &[
    &super::power::KILL,
    &super::power::STOP,
    &super::power::START,
    &super::power::REBOOT,
    &super::power::CRASH,
    &super::power::PAUSE,
    &super::service::STOP,
    &super::service::KILL,
    &super::service::RESTART,
    &super::service::KILL_PROCESS,
    &super::pod::DELETE,
    &super::pod::KILL,
    &super::drain::KEY,
    &super::isolate::KEY,
    &super::change_address::KEY,
    &super::network::PARTITION,
    &super::network::BLOCK,
    &super::slow::KEY,
    &super::disk::FILL,
    &super::disk::SLOW,
    &super::stress_memory::KEY,
    &super::fill_etcd::KEY,
    &super::wipe::KEY,
    &super::expire::KEY,
    &super::skew_clock::KEY,
    &super::custom::KEY,
    &super::restore::KEY,
];

/// What the modules of the faults say about a [`FaultAction`].
pub trait FaultActionExt {
    /// What Quorate knows about it.
    fn spec(&self) -> FaultSpec;

    /// Its name in scenario files.
    fn as_str(&self) -> &str;

    /// Whether the others may lose the machine's etcd member while it is active.
    fn takes_etcd(&self) -> bool;
}

impl FaultActionExt for FaultAction {
    fn spec(&self) -> FaultSpec {
        KEYS.iter()
            .find_map(|key| (key.spec)(self))
            .expect("`KEYS` has a step for each variant")
    }

    fn as_str(&self) -> &str {
        self.spec().name
    }

    fn takes_etcd(&self) -> bool {
        self.spec().risks_etcd || self.disables().contains(&Service::Etcd)
    }
}
