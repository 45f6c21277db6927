//! The building blocks of scenarios: [`fault`]s, [`check`]s, commands, upgrades, clients and load.
//!
//! Each one lives in a single module with its YAML syntax, its Rust constructors and its behavior.
//! The engine decodes and runs steps through the registries in [`fault`] and [`check`].
//!
//! This crate is internal to Quorate and has no stable API. To write tests, use the `quorate`
//! crate.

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
mod secret_key;
pub mod upgrade;
mod workload_objects;
