//! The tools for reading scenario and topology files.
//!
//! Text becomes a tree in which every value has a position ([`yaml`]). Decoders read the tree with
//! the help of tables ([`table`]), which also produce the JSON Schemas and the reference. Errors
//! are collected, so that users see all of them at once ([`diagnostic`]).

pub(crate) mod beside;
pub(crate) mod command;
pub mod diagnostic;
pub(crate) mod duration;
pub(crate) mod file;
pub(crate) mod known_failure;
pub(crate) mod name;
pub(crate) mod rate;
pub(crate) mod selector;
pub(crate) mod share;
pub mod size;
pub mod table;
pub(crate) mod target;
pub(crate) mod yaml;

pub use diagnostic::Problems;
pub(crate) use diagnostic::{Diagnostic, did_you_mean, finish, listed, quoted};
pub(crate) use quorate_model::source;
pub(crate) use quorate_model::text::format_size;
use quorate_model::text::unit;
pub(crate) use source::Place;
pub use source::Source;
pub use table::{Choice, text};
pub(crate) use table::{
    Field, Table, Words, at_most, boolean, boolean_schema, list, number, number_schema, text_schema,
};
pub(crate) use target::Scope;
pub use yaml::{MapEntry, Node, Value};
