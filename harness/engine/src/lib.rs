//! Reads steps, runs them on a cluster, and decides the verdict.
//!
//! [`scenario`] reads the steps, and [`plan`] refuses those that cannot work. [`run`] gets a
//! cluster and cleans up. In between, [`engine`] takes the steps: [`fault`] injects faults, `probe`
//! observes the cluster, [`client`] writes to its applications, and [`check`] judges it.
//!
//! This crate is a part of Quorate, and changes without notice. Tests of your own use `quorate`.

#![allow(
    rustdoc::private_intra_doc_links,
    reason = "maintainers read it with `--document-private-items`"
)]

pub mod attach;
pub mod check;
pub mod client;
pub mod engine;
pub mod fault;
pub mod plan;
mod probe;
pub mod run;
pub mod scenario;
pub mod syntax;
pub mod written;

use quorate_machines::{
    access, artifact, balancer, machine, paths, process, provision, registry, template,
};
use quorate_model::{event, history, model, output, problem, record, text};
