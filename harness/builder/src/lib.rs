//! Turns machines into a Kubernetes cluster. It knows nothing about scenarios.
//!
//! [`topology`] plans a cluster and its [`recipe`], and [`provision`] lists the steps that build it.
//! [`kubeadm`] and [`balancer`] render the user's own files. [`registry`] serves container images.
//!
//! This crate is a part of Quorate, and changes without notice. Tests of your own use `quorate`.

#![allow(
    rustdoc::private_intra_doc_links,
    reason = "maintainers read it with `--document-private-items`"
)]

pub mod balancer;
pub mod kubeadm;
pub mod provision;
pub mod provisioner;
pub mod recipe;
pub mod registry;
#[cfg(test)]
mod testing;
pub mod topology;
