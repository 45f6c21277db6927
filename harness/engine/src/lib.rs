//! The engine of Quorate: reads scenarios, injects faults, and judges the cluster.

#![allow(missing_docs, reason = "not written yet")]
#![allow(
    rustdoc::private_intra_doc_links,
    reason = "maintainers read it with `--document-private-items`"
)]

pub mod attach;
mod balance;
pub mod check;
pub mod engine;
pub mod fault;
pub mod plan;
mod probe;
pub mod run;
pub mod scenario;
pub mod syntax;
pub mod written;

use quorate_machines::{artifact, cluster, haproxy, machine, paths, process, provision, template};
use quorate_model::{event, history, member, model, output, problem, record};
