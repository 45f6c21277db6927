//! Machine providers (VirtualBox, libvirt and Docker) and the software that runs on their machines.
//!
//! [`artifact`] downloads Kubernetes and builds node images. [`machine`] creates and destroys
//! machines, and implements [`quorate_remote::power::Power`] for them. Turning those machines into
//! a cluster is the job of `quorate-builder`.
//!
//! This crate is internal to Quorate and has no stable API. To write tests, use `quorate`.

#![allow(
    rustdoc::private_intra_doc_links,
    reason = "the documentation is built with `--document-private-items`"
)]

pub mod artifact;
pub mod machine;
pub mod root;
