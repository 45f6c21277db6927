//! The data types of scenarios and topologies: machines, services, targets and faults.

mod adaptation;
mod app;
mod attachment;
mod image;
mod judgement;
mod kubeadm;
mod kubernetes;
mod layout;
mod machine;
pub mod named;
mod network_plugin;
mod selector;
mod service;
mod target;
mod topology;
mod verb;
mod workload;

pub use adaptation::*;
pub use app::*;
pub use attachment::*;
pub use image::*;
pub use judgement::*;
pub use kubeadm::*;
pub use kubernetes::*;
pub use layout::*;
pub use machine::*;
pub use network_plugin::*;
pub use selector::*;
pub use service::*;
pub use target::*;
pub use topology::*;
pub use verb::*;
pub use workload::*;
