//! Runs the scripts of machines on this host, with fake tools or in namespaces of their own.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod clock;
mod common;
mod crashed;
mod image;
mod network;
mod peers;
