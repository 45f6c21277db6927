//! What a scenario can do and ask: each [`fault`], each [`check`], commands, upgrades and load.
//!
//! Each of them keeps its syntax, its constructors for Rust and its behavior in one file.
//!
//! This crate is a part of Quorate, and changes without notice. Tests of your own use `quorate`.

#![allow(
    rustdoc::private_intra_doc_links,
    reason = "maintainers read it with `--document-private-items`"
)]

pub mod check;
pub mod clients;
pub mod constructors;
pub mod fault;
pub mod load;
pub mod procedure;
pub mod upgrade;
