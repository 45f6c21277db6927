//! The reports of Quorate, all computed from the events of a run.

#![allow(missing_docs, reason = "not written yet")]
#![allow(
    rustdoc::private_intra_doc_links,
    reason = "maintainers read it with `--document-private-items`"
)]

pub mod compare;
pub mod report;
pub mod series;

use quorate_engine::{check, fault};
use quorate_machines::paths;
use quorate_model::{event, history, member, model, output, problem};
