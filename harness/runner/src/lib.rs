//! Connects the builder to the tester: acquires a real cluster, runs a scenario, and cleans up.
//!
//! A [`Session`] is one run, which has three stages:
//!
//! 1. [`cluster`] builds or reuses a cluster, or connects to a persistent or existing one. Each
//!    path produces a `Testbed` and has its own cleanup.
//! 2. `execute` runs the scenario on the testbed, regardless of where the cluster came from.
//!    `workload` installs applications, `sites` starts their probes, `confinement` keeps journeys
//!    inside the cluster, and `artifacts` collects logs and snapshots.
//! 3. [`results`] writes the reports.
//!
//! The other modules support runs and commands:
//!
//! - [`support`] finds steps that the machines do not support.
//! - [`jobs`] limits the number of concurrent runs.
//! - [`outline`] describes a run for `quorate plan`.
//!
//! This crate is internal to Quorate and has no stable API. To write tests, use the `quorate`
//! crate.

#![allow(
    rustdoc::private_intra_doc_links,
    reason = "maintainers build these docs with `--document-private-items`"
)]

mod artifacts;
pub mod cluster;
mod confinement;
mod execute;
pub mod jobs;
mod options;
pub mod outline;

pub mod results;
mod session;
mod sites;
pub mod support;
mod testbed;
mod unobserved;
mod workload;

pub use execute::{Link, Ready};
pub use options::{Ending, Experiments, Options};

pub use session::Session;
