//! Faults: each is injected, verified and reverted.
//!
//! Every fault has a module with all that Quorate knows about it: how it is written in a scenario
//! and in Rust, and how it is injected, proven and reverted. Similar faults share one. A new fault
//! is such a module, its `mod` line here, and a line in `registry::KEYS`. Its verb is
//! [`Verb::other`], unless plans or reports must treat it specially.
//!
//! `inject` injects and reverts faults, `active` remembers them, and `rules` says which of them
//! exclude each other.

pub mod active;
mod api;
mod change_address;
mod definition;
mod disk;
mod drain;
mod eat_memory;
mod error;
pub(crate) mod etcd;
mod expire;
mod fill_etcd;
mod inject;
mod isolate;
mod key;
mod lease;
mod network;
mod own;
mod pod;
mod power;
mod registry;
mod restore;
mod rules;
mod service;
mod skew_clock;
mod slow;
mod step;
mod tools;
mod wipe;

pub use crate::model::Verb;
pub(crate) use crate::model::{Direction, Peers};
pub(crate) use definition::Changes;
pub(crate) use error::FaultError;
pub(crate) use inject::Ended;
pub use inject::FaultContext;
pub use lease::LEASE;
pub(crate) use own::OwnFault;
pub(crate) use registry::KEYS;
pub use registry::VerbExt;
pub(crate) use rules::{conflict, impossible};
pub use rules::{describe, inverse, reverts};
pub use step::Fault;
pub(crate) use step::decode;
pub(crate) use tools::LIMIT;

#[cfg(test)]
pub(crate) mod tests;
