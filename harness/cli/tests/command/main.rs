//! Integration tests of the `quorate` binary and the documentation. None of them needs a cluster.

#![allow(clippy::unwrap_used, reason = "test helpers may panic")]

mod batch;
mod check;
mod clean;
mod closed_output;
mod cluster;
mod common;
mod compare;
mod cycles;
mod dependencies;
mod doctor;
mod documentation;
mod fetch;
mod init;
mod isolation;
mod ledger;
mod plan;
mod proxy;
mod resource_limits;
mod scenarios;
mod stored;
mod validate;
