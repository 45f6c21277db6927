//! Tests of the command and the documentation that need no machines.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod batch;
mod resource_limits;
mod check;
mod cycles;
mod cluster;
mod common;
mod compare;
mod dependencies;
mod doctor;
mod documentation;
mod fetch;
mod init;
mod ledger;
mod plan;
mod scenarios;
mod validate;
