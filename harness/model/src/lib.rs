//! The plain data that all parts of Quorate share. Nothing here talks to a machine.
//!
//! A run [`record`]s each [`event`], and the [`history`] computes the state of the cluster from
//! them. The root has the [`Cluster`], targets and what steps do.
//!
//! This crate is a part of Quorate, and changes without notice. Tests of your own use `quorate`.

#![allow(
    rustdoc::private_intra_doc_links,
    reason = "maintainers read it with `--document-private-items`"
)]

pub mod comparison;
pub mod event;
pub mod history;
pub mod output;
pub mod paths;
pub mod problem;
pub mod record;
pub mod secret;
pub mod slowness;
pub mod snapshot;
pub mod source;
pub mod text;
pub mod url;

mod app;
mod attachment;
mod clock;
mod cluster;
mod evaluation;
mod fault_action;
mod image;
mod kubernetes;
mod layout;
mod machine;
pub mod named;
mod network_plugin;
mod requirements;
mod selector;
mod service;
mod symptom;
mod target;
mod workload;

pub use app::*;
pub use attachment::*;
pub use clock::{Moment, milliseconds, seconds};
pub use cluster::*;
pub use evaluation::*;
pub use fault_action::*;
pub use image::*;
pub use kubernetes::*;
pub use layout::*;
pub use machine::*;
pub use network_plugin::*;
pub use requirements::*;
pub use selector::*;
pub use service::*;
pub use symptom::*;
pub use target::*;
pub use workload::*;
