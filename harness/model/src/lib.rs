//! The plain data of Quorate: topologies, events, and the history that events add up to.

#![allow(missing_docs, reason = "not written yet")]
#![allow(
    rustdoc::private_intra_doc_links,
    reason = "maintainers read it with `--document-private-items`"
)]

pub mod comparison;
pub mod event;
pub mod history;
pub mod member;
pub mod model;
pub mod output;
pub mod problem;
pub mod record;
pub mod slowness;
pub mod source;
pub mod text;
pub mod unit;
