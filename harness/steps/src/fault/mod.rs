//! Faults: each is injected, verified and reverted.
//!
//! Every fault has a module with all that Quorate knows about it: how it is written in a scenario
//! and in Rust, and how it is injected, proven and reverted. Similar faults share one. A new fault
//! is such a module, its `mod` line here, a line in `registry::KEYS`, and a variant of `FaultAction`.
//!
//! `inject` injects and reverts faults, `active` remembers them, and `rules` says which of them
//! exclude each other.

pub mod active;
mod api;
mod change_address;
mod custom;
mod definition;
mod disk;
mod drain;
mod error;
pub mod etcd;
mod expire;
mod fill_etcd;
mod in_pods;
mod inject;
mod isolate;
mod key;
mod lease;
mod network;
mod pod;
mod power;
mod registry;
mod restore;
mod rules;
mod service;
mod skew_clock;
mod slow;
mod step;
mod stress_memory;
mod tools;
mod wipe;

pub use definition::Changes;
pub use error::FaultError;
pub use inject::{FaultContext, RevertedFaults};
pub use lease::LEASE;
pub use registry::{FaultActionExt, KEYS};
pub use rules::{conflict, describe, impossible, inverse, reverts, short_name};
pub use step::{Fault, SparedFaults, decode};
pub use tools::LIMIT;

/// A script that exits with 1 if the container runtime of a machine does not answer.
pub const CHECK_RUNTIME: &str = include_str!("runtime.sh");

#[cfg(test)]
mod tests;
