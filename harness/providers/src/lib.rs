//! Machines and their software. It knows nothing about scenarios, or how a cluster is formed.
//!
//! [`artifact`] gets the software, and [`machine`] starts, stops and reaches the machines. All
//! programs on this host run through [`process`].
//!
//! This crate is a part of Quorate, and changes without notice. Tests of your own use `quorate`.

#![allow(
    rustdoc::private_intra_doc_links,
    reason = "maintainers read it with `--document-private-items`"
)]

pub mod access;
pub mod artifact;
pub mod machine;
pub mod process;
pub mod proxy;
pub mod template;
pub mod unused;
