//! Observes a cluster and records what happens as events. Other crates evaluate the events.
//!
//! [`probe`] watches Kubernetes and etcd, and sends requests to the API and to applications.
//! [`client`] writes to the user's applications and reads the data back. [`Relay`] lets both
//! connect from a machine or pod instead of the host.
//!
//! This crate is internal to Quorate and has no stable API. Write your own tests with `quorate`.

#![allow(
    rustdoc::private_intra_doc_links,
    reason = "maintainers build these docs with `--document-private-items`"
)]

pub mod client;
mod enclosure;
mod loopback;
pub mod probe;
mod relay;

use std::sync::{Mutex, MutexGuard, PoisonError};

pub use enclosure::Enclosure;
pub use loopback::LoopbackPort;
pub use relay::Relay;

/// Locks a mutex, even if a task has panicked while holding it.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
