//! Defines and evaluates checks and invariants. A result depends only on the
//! [`History`](quorate_model::history::History), so a recorded run can be evaluated again.
//!
//! Each check has a module with a [`Key`], which declares its syntax and documentation, and a type
//! that implements `Definition`. To add a check, write such a module and add its key to [`KEYS`].
//! See `CONTRIBUTING.md` for details.

mod answers;
mod api;
pub(crate) mod app;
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
mod except;
mod exchange;
pub mod invariant;
pub mod journey;
mod key;
mod lease;
mod nodes;
mod object;
mod observations;
mod pods;
pub mod reach;
mod replicas;
mod settled;
mod site_selection;
mod statement;
pub mod syntax;
mod threshold;
mod virtual_ip;
mod wait_condition;
mod writes;

pub use api::ApiIs;
pub use cluster::{ClusterWorking, new_pods_gap};
pub use controllers::ControllersWorking;
pub use daemonset::DaemonSet;
pub use definition::{CheckSpec, OverSsh, ProbeContext, ProbeOutcome, Requirement};
pub use dns::DnsResolves;
pub use etcd::EtcdIs;
pub use invariant::{DeclaredInvariant, Invariant, Traffic, Violation};
pub use key::Key;
pub use lease::{HolderChanged, LeaseMoved};
pub use nodes::NodesAre;
pub use observations::MAX_UNKNOWN_DURATION;
pub use reach::{PodsConnected, network_checks};
pub use settled::{FailingClient, failing_clients};
pub use site_selection::{SiteName, SiteSelection};
pub use statement::{Check, evaluate};
pub use threshold::ThresholdEvaluator;
pub use virtual_ip::VirtualIpHeld;

/// All checks, in the order in which the reference lists them. `not` must come last.
pub static KEYS: &[&Key] = &[
    &cluster::KEY,
    &nodes::ALL,
    &nodes::SOME,
    &daemonset::KEY,
    &replicas::DEPLOYMENT,
    &replicas::STATEFUL_SET,
    &etcd::KEY,
    &api::KEY,
    &virtual_ip::KEY,
    &certificates::KEY,
    &writes::KEY,
    &lease::KEY,
    &controllers::KEY,
    &reach::KEY,
    &dns::KEY,
    &object::KEY,
    &answers::HTTP,
    &answers::TCP,
    &answers::LOOKUP,
    &answers::SITES,
    &answers::JOURNEY,
    &settled::KEY,
    &command::KEY,
    &syntax::NOT,
];

#[cfg(test)]
mod tests;
