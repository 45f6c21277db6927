//! Gets a real cluster, runs a scenario there, and cleans up ([`run`]), then reports the [`results`].
//!
//! [`attach`] describes a cluster that somebody else built, and [`support`] asks whether its
//! machines, or those of a provider, can do what a scenario needs. [`outline`] describes a run
//! without starting it.
//!
//! This crate is a part of Quorate, and changes without notice. Tests of your own use `quorate`.

#![allow(
    rustdoc::private_intra_doc_links,
    reason = "maintainers read it with `--document-private-items`"
)]

pub mod attach;
pub mod outline;
pub mod results;
pub mod run;
pub mod support;
