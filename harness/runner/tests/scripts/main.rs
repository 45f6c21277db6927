//! Tests the machine scripts on this host, using fake tools or unprivileged namespaces.

#![allow(clippy::unwrap_used, reason = "test helpers may panic")]

mod clock;
mod common;
mod crashed;
mod image;
mod network;
mod peers;
