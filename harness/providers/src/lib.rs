//! Machines and their software. It knows nothing about scenarios, or how a cluster is formed.
//!
//! [`artifact`] downloads and builds the software. [`machine`] creates and destroys machines, and
//! implements [`quorate_remote::power::Power`] for them.
//!
//! This crate is a part of Quorate, and changes without notice. Tests of your own use `quorate`.

#![allow(
    rustdoc::private_intra_doc_links,
    reason = "maintainers read it with `--document-private-items`"
)]

pub mod artifact;
pub mod machine;
pub mod root;
