//! Everything that people and CI systems read about a run, computed from its events.
//!
//! [`report`] describes one run, [`series`] runs several and describes them, and [`compare`] tells a regression from noise.
//!
//! This crate is a part of Quorate, and changes without notice. Tests of your own use `quorate`.

#![allow(
    rustdoc::private_intra_doc_links,
    reason = "maintainers read it with `--document-private-items`"
)]

pub mod compare;
pub mod report;
pub mod series;

use quorate_engine::{check, fault};
use quorate_machines::paths;
use quorate_model::{event, history, model, output, problem};
