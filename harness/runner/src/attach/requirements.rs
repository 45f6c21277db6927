//! What somebody else's cluster lacks of what a scenario needs.

use std::collections::{BTreeMap, BTreeSet};

use kube::Api;
use kube::core::{ApiResource, DynamicObject, GroupVersionKind};
use quorate_model::problem::Error;
use quorate_model::{Cluster, MachineName};
use quorate_providers::machine::existing::ExistingMachines;
use quorate_remote::access::Access;
use tokio_util::sync::CancellationToken;

use super::access::credentials;
use super::facts::LOGIN;
use super::visited;

/// What a scenario needs in a cluster.
#[derive(Debug, Default)]
pub(crate) struct Needs {
    /// The arguments of `lacks.sh` for each machine.
    pub machines: BTreeMap<MachineName, BTreeSet<&'static str>>,
    /// The kinds and names of workloads.
    pub(crate) workloads: BTreeSet<(&'static str, String)>,
}

/// What of that is missing, with the reasons.
#[derive(Debug, Default)]
pub(crate) struct UnmetRequirements {
    pub machines: BTreeMap<(MachineName, String), String>,
    pub(crate) workloads: BTreeSet<(&'static str, String)>,
}

/// Looks for what is missing. Changes nothing.
pub(crate) async fn lacks(
    cluster: &Cluster,
    needs: Needs,
    cancel: &CancellationToken,
) -> Result<UnmetRequirements, Error> {
    let mut lacks = UnmetRequirements::default();
    let Some(attachment) = cluster.attachment() else {
        return Ok(lacks);
    };
    let temp = tempfile::tempdir()?;
    let fleet = visited(
        ExistingMachines::new(attachment, cluster.network)?,
        cluster,
        temp.path(),
    )?;
    let look = async {
        for (machine, needs) in &needs.machines {
            let args: Vec<&str> = [cluster.layout.manifests]
                .into_iter()
                .chain(needs.iter().copied())
                .collect();
            let session = fleet.connect_to(machine, LOGIN, cancel).await?;
            let printed = session
                .script(include_str!("lacks.sh"), &args)
                .output()
                .await?;
            let lines = printed
                .stdout
                .lines()
                .filter_map(|line| line.split_once(' '));
            lacks.machines.extend(
                lines.map(|(need, why)| ((machine.clone(), need.to_owned()), why.to_owned())),
            );
        }
        if !needs.workloads.is_empty() {
            for machine in cluster.masters().chain(cluster.members()) {
                fleet.connect_to(&machine.name, LOGIN, cancel).await?;
            }
            let access = Access::new(temp.path().to_owned(), cluster.api_port);
            credentials(&fleet, &access, cluster, attachment).await?;
            let client = access.through_balancer().await?;
            for (kind, name) in needs.workloads {
                let (namespace, short) = name.split_once('/').unwrap_or(("default", &name));
                let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("apps", "v1", kind));
                let workloads: Api<DynamicObject> =
                    Api::namespaced_with(client.clone(), namespace, &resource);
                if workloads.get_opt(short).await?.is_none() {
                    lacks.workloads.insert((kind, name));
                }
            }
        }
        Ok(())
    };
    let looked: Result<(), Error> = look.await;
    fleet.close().await;
    looked.map(|()| lacks)
}
