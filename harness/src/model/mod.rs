//! The data types of scenarios and topologies: machines and services. [`crate::fault`] and [`crate::check`] have their own.
#![allow(missing_docs, reason = "most names are self-explanatory")]

mod app;
mod attachment;
mod kubernetes;
mod layout;
pub(crate) mod named;
mod service;
mod target;
mod topology;

pub use app::*;
pub use attachment::*;
pub use kubernetes::*;
pub use layout::*;
pub use service::*;
pub use target::*;
pub use topology::*;
