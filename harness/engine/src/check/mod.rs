//! Checks and invariants, and how they are judged. Recorded runs can be judged again: the result
//! depends only on the [`History`](crate::history::History).
//!
//! Every check has a module with all that Quorate knows about it: how it is written in a scenario
//! and in Rust, its words, what it needs, and how it is judged or tested. A new check is such a
//! module, its `mod` line here, and a line in `registry::KEYS`.

mod answers;
mod api;
mod app;
mod certificates;
mod clients;
mod command;
mod containers;
mod controllers;
mod daemonset;
mod definition;
mod dns;
mod etcd;
mod evidence;
mod except;
pub(crate) mod invariant;
mod key;
mod kubelet;
mod lease;
mod limit;
mod nodes;
mod object;
mod pods;
pub(crate) mod reach;
pub(crate) mod registry;
mod replicas;
mod statement;
mod virtual_address;
mod wanted;
mod writes;

pub use crate::model::Judgement;
pub(crate) use crate::model::{Doubt, Obstacle};
pub(crate) use api::ApiIs;
pub(crate) use controllers::ControllersWorking;
pub use daemonset::DaemonSet;
pub(crate) use definition::{CheckSpec, TestContext, Tested};
pub(crate) use dns::DnsResolves;
pub use etcd::EtcdIs;
pub(crate) use evidence::TOLERANCE;
pub(crate) use invariant::Always;
pub use invariant::Violation;
pub use invariant::{Invariant, Traffic};
pub(crate) use lease::{HolderChanged, LeaseMoved};
pub(crate) use limit::Limit;
pub use nodes::NodesAre;
pub(crate) use reach::{PodsConnected, network_checks};
pub(crate) use replicas::Replicated;
pub use statement::Check;
pub(crate) use statement::{details, judge};
pub(crate) use virtual_address::VirtualAddressHeld;

#[cfg(test)]
mod tests;
