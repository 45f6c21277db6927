//! Compares runs with earlier runs of the same scenario, and tells a regression from noise.
//!
//! A run has `metric`s: its numbers, each with a unit and the direction in which it gets worse. A
//! [`baseline`] stores the metrics of several runs. [`evaluate`] compares two baselines;
//! `docs/explanation/statistics.md` explains the method. The result is a `Comparison`, which the
//! event log of the new runs stores.

pub mod baseline;
pub mod evaluate;
pub mod metric;
pub mod permutation;

#[cfg(test)]
mod testing;
