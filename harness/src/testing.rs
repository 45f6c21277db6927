//! What Quorate's own tests use. All other modules are private, so the compiler finds code that
//! nobody uses.
//!
//! This is not an interface for other programs: it changes without notice. They should run the
//! command and read its JSON.

pub use crate::artifact::{Form, Request, node_image};
pub use crate::check::{Check, EtcdIs};
pub use crate::cluster::Access;
pub use crate::event::{
    Etcd, Event, FORMAT, FileRole, Phase, REMOVAL_LOG, Ready, SpanId, Verdict, What,
};
pub use crate::fault::active::Active;
pub use crate::fault::{FaultContext, LEASE, Verb};
pub use crate::history::History;
pub use crate::history::log::read as read_log;
pub use crate::machine::capability::Capability;
pub use crate::machine::doctor::{Examination, examine};
pub use crate::machine::finding::{Finding, Status};
pub use crate::machine::host::Host;
pub use crate::machine::libvirt::URI as LIBVIRT_URI;
pub use crate::machine::network::{Reservation, reserve as reserve_network};
pub use crate::machine::power::{Link, Observed, Power, Switch};
pub use crate::machine::provider::Provider;
pub use crate::machine::site::{Site, VmBox, prefix as run_prefix};
pub use crate::machine::ssh::Ssh;
pub use crate::machine::vagrant::{Vagrant, render as render_vagrantfile};
pub use crate::machine::{Fleet, MachineError, providers, remove as remove_machines};
pub use crate::model::{Layout, Machine, MachineName, Service, State, Target, Topology};
pub use crate::paths::state as state_folder;
pub use crate::plan::{check as check_steps, unsupported as unsupported_steps};
pub use crate::problem::Problem;
pub use crate::process::{Command, ProcessError, is_on_path};
pub use crate::record::Recorder;
pub use crate::report::Summary;
pub use crate::report::numbers::Name;
pub use crate::run::store::{Alive, Entry, Folder};
pub use crate::scenario::{Action, LoadOptions, Rendering, Shipped, load, load_topology, validate};

/// What `quorate plan` prints about a scenario.
pub fn outline(scenario: &crate::scenario::Scenario) -> String {
    crate::plan::outline::Outline::of(scenario).to_string()
}
