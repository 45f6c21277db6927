//! Determines the software that a run needs, so that commands can fetch it before the run starts.

use quorate_builder::recipe::{Kubernetes, Recipe};
use quorate_engine::scenario::Scenario;
use quorate_providers::artifact::{SoftwareRequest, Sources, Upgrade};

use super::persistent::PersistentCluster;
use crate::Options;

/// Returns the software request for a scenario. `kubernetes` comes from the topology's recipe.
pub fn request(scenario: &Scenario, kubernetes: &Kubernetes, sources: &Sources) -> SoftwareRequest {
    SoftwareRequest {
        version: kubernetes.version.clone(),
        upgrade: scenario.upgrades().then(|| Upgrade {
            from: kubernetes.upgraded_from.clone(),
            external_etcd: scenario.cluster.external_etcd(),
        }),
        calico: kubernetes.network_plugin.clone().into_calico(),
        dns: scenario.needs_dns(),
        sources: sources.clone(),
    }
}

/// Returns the software request for the cluster that a run will build, or `None` if the run uses an
/// existing or persistent cluster.
pub fn request_for_new_cluster(scenario: &Scenario, options: &Options) -> Option<SoftwareRequest> {
    let recipe = Recipe::of(&scenario.cluster)?;
    // Ignore read errors here. The run reports them.
    let persistent = PersistentCluster::find_record().ok().flatten();
    let uses_persistent = options.uses_persistent
        && persistent.is_some_and(|record| record.topology_mismatch(scenario, options).is_none());
    (!uses_persistent).then(|| request(scenario, &recipe.kubernetes, &options.sources))
}
