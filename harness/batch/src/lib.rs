//! Batches: several runs that one command starts, with one report for all of them.
//!
//! A suite, repetitions, variants and an exploration differ only in how the next run is chosen: see
//! [`Goal`]. That choice and the report are computed from the runs so far.
//!
//! This crate is a part of Quorate, and changes without notice. Tests of your own use `quorate`.

#![allow(
    rustdoc::private_intra_doc_links,
    reason = "maintainers read it with `--document-private-items`"
)]

mod batch;
pub mod explore;
mod ledger;
mod merge;
mod page;
mod plan;
pub mod store;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod variants;
mod weakness;

pub use batch::Batch;
pub use merge::merge;
pub use page::Page;
pub use plan::{Goal, Partition, Plan, Task};
pub use variants::Variants;
