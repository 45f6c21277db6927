//! The tools for reading scenario and topology files.
//!
//! Text becomes a tree in which every value has a position ([`yaml`]). Decoders read the tree with
//! the help of tables ([`table`]), which also produce the JSON Schemas and the reference. Errors
//! are collected, so that users see all of them at once ([`problem`]).

pub(crate) mod duration;
pub(crate) mod name;
pub(crate) mod problem;
pub(crate) mod rate;
pub(crate) mod share;
pub(crate) mod size;
pub(crate) mod source;
pub(crate) mod table;
pub(crate) mod target;
mod unit;
pub(crate) mod yaml;

pub(crate) use problem::{Diagnostic, Problems, did_you_mean, listed, quoted};
pub(crate) use size::format_size;
pub(crate) use source::{Place, Source};
pub(crate) use table::{
    Choice, Field, Table, Words, at_most, boolean, boolean_schema, list, number, number_schema,
    text, text_schema,
};
pub(crate) use target::Scope;
pub(crate) use yaml::{Entry, Node, Value};
