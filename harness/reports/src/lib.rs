//! Everything that people and CI systems read about a run, computed from its events.
//!
//! [`report`] describes one run, and [`compare`] tells a regression from noise. [`forecast`]
//! shows the result of `quorate check`.
//!
//! This crate is a part of Quorate, and changes without notice. Tests of your own use `quorate`.

#![allow(
    rustdoc::private_intra_doc_links,
    reason = "maintainers read it with `--document-private-items`"
)]

pub mod compare;
pub mod forecast;
pub mod report;
