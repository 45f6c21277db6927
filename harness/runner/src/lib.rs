//! Joins the builder and the tester: gets a real cluster, runs a scenario on it, and cleans up.
//!
//! A [`Session`] is one run. It passes through these modules:
//!
//! 1. [`cluster`] builds a cluster, reuses one, or connects to a persistent or an existing one.
//!    Each way yields a `testbed`, and knows how to clean up afterwards.
//! 2. `execute` runs the scenario on the testbed, without knowing where the cluster came from.
//!    `render` and `workload` install the applications, and `artifacts` collects logs and snapshots.
//! 3. [`results`] writes the reports.
//!
//! [`state`] keeps the directory and the ledger of each run. [`attach`] writes the cluster file of an
//! existing cluster, [`support`] finds the steps that the machines cannot take, and [`outline`]
//! describes a run without starting it. [`check`] reads a cluster for `quorate check`. [`jobs`] decides how many runs fit on this host.
//!
//! This crate is a part of Quorate, and changes without notice. Tests of your own use `quorate`.

#![allow(
    rustdoc::private_intra_doc_links,
    reason = "maintainers read it with `--document-private-items`"
)]

mod artifacts;
pub mod attach;
pub mod check;
pub mod cluster;
mod execute;
pub mod jobs;
mod options;
pub mod outline;
mod render;
pub mod results;
mod session;
pub mod state;
pub mod support;
mod testbed;
mod workload;

pub use execute::{Link, Ready};
pub use options::{Ending, Options};
pub use session::Session;
