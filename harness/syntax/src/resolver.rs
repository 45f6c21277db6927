//! The interface through which the tester gets a [`Cluster`] without reading topologies itself.

use std::fmt::Debug;
use std::sync::Arc;

use quorate_model::{Cluster, Requirements};

use crate::overrides::Override;
use crate::{Node, Problems, Scope};

/// Turns unparsed topologies into planned clusters. The builder implements it, and holds the
/// command-line options that change or replace a topology.
///
/// A method that returns `None` has added the reason to `problems`.
pub trait Resolver: Debug + Send + Sync {
    /// Plans the cluster of a topology file, or of the default topology.
    fn resolve_topology(&self, file: Option<&Node>, problems: &mut Problems) -> Option<Cluster>;

    /// Plans the cluster of a scenario from its keys `topology` and `images`. Fills `scope` with
    /// the machines and the workload, even if the topology has errors.
    fn resolve_scenario(
        &self,
        scenario: &Node,
        scope: &mut Scope,
        problems: &mut Problems,
    ) -> Option<Cluster>;

    /// Adapts a planned cluster to the requirements of its scenario, and reports those that it
    /// cannot meet.
    fn require(&self, cluster: &mut Cluster, requirements: &Requirements, problems: &mut Problems);

    /// Whether a topology with this name ships with Quorate.
    fn ships(&self, name: &str) -> bool;

    /// The values that the command line changes, as they would be written in a file.
    fn overrides(&self) -> Vec<Override>;

    /// Returns a resolver that takes files as they are written. It keeps only the choice of an
    /// existing cluster.
    fn without_overrides(&self) -> Arc<dyn Resolver>;
}
