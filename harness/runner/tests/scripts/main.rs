//! Runs the scripts of machines on this host, with fake tools.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod clock;
mod common;
mod crashed;
mod image;
mod peers;
