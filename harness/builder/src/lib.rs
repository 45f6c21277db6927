//! Provisions a Kubernetes cluster on running machines. This crate is independent of scenarios.
//!
//! - [`topology`] parses a topology file into a planned cluster and its [`recipe`].
//! - [`provision`] lists the steps that build the cluster, and [`provisioner`] executes them.
//! - [`kubeadm`] and [`balancer`] generate configuration from the user's patches and templates.
//! - [`registry`] serves container images to the machines.
//!
//! This crate is internal to Quorate and has no stable API. To write tests, use the `quorate`
//! crate.

#![allow(
    rustdoc::private_intra_doc_links,
    reason = "these docs are built with `--document-private-items`"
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
