//! Reports: everything that people and CI systems read about a run, computed from its event log.
//!
//! `summarize` turns the events into a [`Summary`]. The other modules write it as text, Markdown, HTML, JSON or JUnit XML.

mod describe;
mod failure;
pub mod html;
pub mod json;
pub mod junit;
pub mod logs;
pub mod markdown;
pub mod numbers;
pub mod observed;
mod paint;
pub mod regression;
pub mod requests;
pub mod restarts;
mod rows;
pub mod span;
mod summarize;
pub mod summary;
pub(crate) mod table;
pub mod terminal;
pub mod text;
mod words;

#[cfg(test)]
pub(crate) mod testing;

pub use summary::Summary;
