//! Does failover still work? Break a real, highly available Kubernetes cluster from a Rust test,
//! and assert with [kube-rs](kube) what must hold.
//!
//! Start with [`test()`]. It gives your code a [`Cluster`], on which you inject a [`Fault`] and
//! wait for a [`Check`], or for an assertion of your own. Meanwhile, Quorate watches every
//! [`Invariant`]. At the end, it reverts all faults and writes a report. [`scenario`] runs a
//! scenario file in the same way.
//!
//! # Example
//!
//! ```no_run
#![doc = include_str!("../example.rs")]
//! ```
//!
//! # What you need
//!
//! A Linux host with Vagrant, and Docker, libvirt or VirtualBox. If something is missing, a test
//! fails and says what to install. In `Cargo.toml`:
//!
//! ```toml
//! [dev-dependencies]
//! quorate = { path = "../quorate/harness/quorate" } # your checkout of Quorate
//! k8s-openapi = { version = "0.29", features = ["latest"] }
//! kube = { version = "5", features = ["runtime"] }
//! tokio = { version = "1", features = ["macros", "rt"] }
//! ```
//!
//! In `.config/nextest.toml`, give a test that is ended the time to revert its faults:
//!
//! ```toml
//! [profile.default]
//! slow-timeout = { period = "120s", terminate-after = 30, grace-period = "90s" }
//! ```
//!
//! # Cargo features
//!
//! All features are disabled by default.
//!
//! - `postgres` and `redis` compile the drivers of the built-in database [`Clients`]. A test that
//!   needs a missing driver fails before it touches a cluster.
//! - `scenarios` adds the function `scenarios`, which runs each file in a directory as a test.
//!
//! # Who has the cluster, and who removes it
//!
//! - Tests take turns, also if each has a process of its own. The first one builds the cluster,
//!   which takes about two minutes. The next ones reuse it if they name the same topology.
//! - On a host with enough cores and memory, several tests run at a time, each on a separate
//!   cluster. Tests with a baseline, or on an existing or persistent cluster, always run alone.
//! - When a test ends and no other test is waiting, it removes the cluster. The next test is
//!   already waiting unless you run tests with one thread.
//! - A cluster that has failed a check or an invariant, or whose test was interrupted, is removed.
//!   If only your own code has failed, the next test gets it.
//! - After `quorate up TOPOLOGY`, all tests with that topology use its cluster, and none removes it.
//! - After `kill -9`, the next test or `quorate clean` cleans up.
//! - [Your own cluster](Test::on_cluster) is never removed. Quorate reverts its faults there.
//!
//! # Environment variables
//!
//! | Variable | Meaning |
//! |---|---|
//! | `QUORATE_CLUSTER` | the file of your own cluster, to run all tests there |
//! | `QUORATE_JOBS` | the maximum number of tests that run at a time, as in `quorate run --jobs` |
//! | `QUORATE_SEED` | repeats the random choices of an earlier run |
//!
//! The variables of the command work too, such as `QUORATE_PROVIDER` and
//! `QUORATE_KUBERNETES_VERSION`.

#![allow(
    clippy::test_attr_in_doctest,
    reason = "the example is a file of tests, which CI compiles"
)]

mod cluster;
mod drivers;
mod environment;
mod error;
mod interrupt;
mod job;
mod panic;
mod queue;
mod scenarios;
mod test;

pub use cluster::{Cluster, Injected};
pub use error::{Error, Result};
pub use quorate_model::Service;
pub use quorate_model::event::Verdict;
pub use quorate_observers::client::{Client, Endpoint, Outcome, ReadError};
pub use quorate_steps::constructors::{
    Bandwidth, Certificate, Check, Clients, Containers, Except, Fault, Invariant, Load,
    MachinesOrPods, Peers, Percentage, Pods, Procedure, Rate, Requests, Size, Slowdown, Target,
    Threshold, Watch, Writes, kind,
};
pub use scenarios::scenario;
#[cfg(feature = "scenarios")]
pub use scenarios::scenarios;
pub use test::{Test, test};
