//! Starts machines and turns them into a cluster. It knows nothing about scenarios.
//!
//! [`artifact`] gets the software, [`machine`] starts the machines, and [`provision`] installs the
//! one on the other. [`registry`] serves container images to them. All programs on this host run
//! through [`process`].
//!
//! This crate is a part of Quorate, and changes without notice. Tests of your own use `quorate`.

#![allow(
    rustdoc::private_intra_doc_links,
    reason = "maintainers read it with `--document-private-items`"
)]

pub mod access;
pub mod artifact;
pub mod balancer;
pub mod machine;
pub mod paths;
pub mod process;
pub mod provision;
pub mod proxy;
pub mod registry;
pub mod template;
pub mod unused;

use quorate_model::{event, model, problem, record, source, text};
