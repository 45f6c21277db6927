//! The machines of Quorate: starts them, and installs Kubernetes on them.

#![allow(missing_docs, reason = "not written yet")]
#![allow(
    rustdoc::private_intra_doc_links,
    reason = "maintainers read it with `--document-private-items`"
)]

pub mod artifact;
pub mod cluster;
pub mod haproxy;
pub mod machine;
pub mod paths;
pub mod process;
pub mod provision;
pub mod template;

use quorate_model::{event, model, problem, record, source, text};
