//! Batches: the runs that one command starts, with one report for all of them.
//!
//! A [`Batch`] runs a list of scenarios, compares `variants`, or searches for failures (`explore`).
//! These differ only in how they choose the next run. The [`Report`] that reports on a batch is computed
//! from its [`Results`], and [`merge()`] combines the results of parts that ran on different hosts.
//!
//! This crate is a part of Quorate, and changes without notice. Tests of your own use `quorate`.

#![allow(
    rustdoc::private_intra_doc_links,
    reason = "maintainers read it with `--document-private-items`"
)]

mod batch;
mod explore;
mod merge;
mod plan;
mod report;
mod results;
pub mod store;
mod suite;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod variants;
mod weakness;

use std::io::Write;

pub use batch::{Batch, List, OpenSession, Output, RunSpec};
pub use merge::merge;
pub use plan::Partition;
pub use report::Report;
pub use results::Results;
pub use suite::Suite;

/// Prints a line to standard error. A closed pipe must not stop the batch.
fn say(line: &str) {
    let _ = writeln!(quorate_model::output::stderr(), "{line}");
}
