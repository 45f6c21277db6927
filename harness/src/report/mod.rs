//! Reports: everything that people and CI systems read about a run, computed from its event log.
//!
//! `summarize` turns the events into a [`Summary`]. The other modules write it as text, Markdown,
//! HTML, JSON or JUnit XML.

mod cause;
mod clients;
mod describe;
mod durability;
mod failure;
pub(crate) mod html;
pub(crate) mod json;
pub(crate) mod junit;
pub(crate) mod logs;
pub(crate) mod markdown;
pub(crate) mod numbers;
pub(crate) mod observed;
mod paint;
pub(crate) mod regression;
pub(crate) mod requests;
pub(crate) mod restarts;
mod rows;
pub(crate) mod span;
mod summarize;
pub(crate) mod summary;
pub(crate) mod table;
pub(crate) mod terminal;
pub(crate) mod text;
mod words;

#[cfg(test)]
pub(crate) mod testing;

pub use summary::Summary;
