//! Regression detection: compares runs with earlier runs of the same scenario.
//!
//! [`metric`] extracts the measurements of a run, and a [`baseline`] stores them for several runs.
//! [`cells`] lines up what each fault did to each application in those runs.
//! [`evaluate`] compares two baselines, using a [`permutation`] test to distinguish regressions
//! from noise. The resulting `Comparison` is appended to the event logs of the new runs.

pub mod baseline;
mod cells;
mod comments;
pub mod evaluate;
mod format2;
pub mod markup;
pub(crate) mod metric;
mod permutation;

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
