//! The plain data that all parts of Quorate share. Nothing here talks to a machine.
//!
//! A run [`record`]s each [`event`], and the [`history`] computes the state of the cluster from
//! them. [`model`] has topologies, targets and what steps do.
//!
//! This crate is a part of Quorate, and changes without notice. Tests of your own use `quorate`.

#![allow(
    rustdoc::private_intra_doc_links,
    reason = "maintainers read it with `--document-private-items`"
)]

pub mod comparison;
pub mod event;
pub mod history;
pub mod model;
pub mod output;
pub mod problem;
pub mod record;
pub mod secret;
pub mod slowness;
pub mod source;
pub mod text;
