//! Collects what a run keeps for later analysis: logs, snapshots and signs of crashes.

pub(crate) mod diagnosis;
pub(crate) mod logs;
pub(crate) mod snapshot;
