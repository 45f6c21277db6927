//! A series: the runs of one command or test, with one page for all of them.
//!
//! A suite, repetitions, variants and an exploration differ only in who chooses the next run: see
//! [`Goal`]. That choice and the page are computed from the runs so far. The crate `runner` takes
//! the runs.

mod conclusion;
pub mod explore;
mod finished;
mod ledger;
pub mod merge;
mod page;
mod plan;
#[cfg(test)]
mod tests;
mod variants;
mod weakness;

pub use conclusion::{Conclusion, REGRESSED};
pub use finished::Finished;
pub use ledger::{LEDGER, Ledger};
pub use merge::merge;
pub use page::Page;
pub use plan::{CompletedTask, Goal, Partition, Plan, Task};
pub use variants::Variants;
