//! Checks and invariants, and how they are judged. Recorded runs can be judged again: the result
//! depends only on the [`History`](quorate_model::history::History).
//!
//! Every check has a module with all that Quorate knows about it: how it is written in a scenario
//! and in Rust, its words, what it needs, and how it is judged or tested. A new check is such a
//! module, its `mod` line here, and a line in `registry::KEYS`.

mod answers;
mod api;
mod app;
mod attempts;
mod certificates;
pub(crate) mod clients;
mod cluster;
mod command;
mod containers;
mod controllers;
mod daemonset;
mod definition;
mod dns;
mod etcd;
mod evidence;
mod except;
pub mod invariant;
mod key;
mod lease;
mod limit;
mod nodes;
mod object;
mod pods;
pub mod reach;
pub mod registry;
mod replicas;
mod statement;
mod virtual_address;
mod wanted;
mod writes;

pub use api::ApiIs;
pub use cluster::{ClusterWorking, SERVICE_TARGETS};
pub use controllers::ControllersWorking;
pub use daemonset::DaemonSet;
pub use definition::{CheckSpec, Requirement, TestContext, Tested};
pub use dns::DnsResolves;
pub use etcd::EtcdIs;
pub use evidence::TOLERANCE;
pub use invariant::{Always, Invariant, Traffic, Violation};
pub use lease::{HolderChanged, LeaseMoved};
pub use limit::Limit;
pub use nodes::NodesAre;
pub use reach::{PodsConnected, network_checks};
pub use statement::{Check, details, judge};
pub use virtual_address::VirtualAddressHeld;

#[cfg(test)]
mod tests;
