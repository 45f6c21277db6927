//! Records what the clients of a cluster see. It judges nothing.
//!
//! [`probe`] watches Kubernetes and etcd and sends requests. [`client`] writes to the user's
//! applications, and reads it all back.
//!
//! This crate is a part of Quorate, and changes without notice. Tests of your own use `quorate`.

#![allow(
    rustdoc::private_intra_doc_links,
    reason = "maintainers read it with `--document-private-items`"
)]

pub mod client;
pub mod probe;
mod relay;

pub use relay::Relay;
