//! Tests that need this host's browser, Docker or Vagrant, but no cluster.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod page;
mod root;
mod vagrant;
