//! The data types of scenarios and topologies: machines and services. [`crate::fault`] and
//! [`crate::check`] have their own.

mod app;
mod attachment;
mod kubernetes;
mod layout;
pub(crate) mod named;
mod service;
mod target;
mod topology;

pub(crate) use app::*;
pub(crate) use attachment::*;
pub(crate) use kubernetes::*;
pub use layout::*;
pub use service::*;
pub use target::*;
pub use topology::*;
