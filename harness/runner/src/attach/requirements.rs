//! Checks an existing cluster for the programs, disks and workloads that a scenario requires.

use std::collections::{BTreeMap, BTreeSet};

use kube::Api;
use kube::core::{ApiResource, DynamicObject, GroupVersionKind};
use quorate_model::problem::Error;
use quorate_model::{Cluster, MachineName};
use quorate_providers::machine::existing::ExistingMachines;
use quorate_remote::access::Access;
use tokio_util::sync::CancellationToken;

use super::access::credentials;
use super::facts::LOGIN_TIMEOUT;
use super::read_only_fleet;

/// A scenario's requirements on an existing cluster.
#[derive(Debug, Default)]
pub(crate) struct Needs {
    /// The `lacks.sh` arguments for each machine.
    pub machines: BTreeMap<MachineName, BTreeSet<&'static str>>,
    /// The workloads that must exist, as kind and name.
    pub(crate) workloads: BTreeSet<(&'static str, String)>,
}

/// The requirements that the cluster does not meet.
#[derive(Debug, Default)]
pub(crate) struct UnmetRequirements {
    /// The reason for each unmet requirement, keyed by machine and requirement.
    pub machines: BTreeMap<(MachineName, String), String>,
    pub(crate) workloads: BTreeSet<(&'static str, String)>,
}

/// Returns the `needs` that the cluster does not meet. Read-only.
pub(crate) async fn unmet_requirements(
    cluster: &Cluster,
    needs: Needs,
    cancel: &CancellationToken,
) -> Result<UnmetRequirements, Error> {
    let mut unmet = UnmetRequirements::default();
    let Some(attachment) = cluster.attachment() else {
        return Ok(unmet);
    };
    let temp = tempfile::tempdir()?;
    let fleet = read_only_fleet(
        ExistingMachines::new(attachment, cluster.network)?,
        cluster,
        temp.path(),
    )?;
    let check = async {
        for (machine, needs) in &needs.machines {
            let args: Vec<&str> = [cluster.layout.manifests]
                .into_iter()
                .chain(needs.iter().copied())
                .collect();
            let session = fleet.connect_to(machine, LOGIN_TIMEOUT, cancel).await?;
            let output = session
                .script(include_str!("lacks.sh"), &args)
                .output()
                .await?;
            let lines = output
                .stdout
                .lines()
                .filter_map(|line| line.split_once(' '));
            unmet.machines.extend(
                lines.map(|(need, reason)| ((machine.clone(), need.to_owned()), reason.to_owned())),
            );
        }
        if !needs.workloads.is_empty() {
            for machine in cluster.masters().chain(cluster.members()) {
                fleet
                    .connect_to(&machine.name, LOGIN_TIMEOUT, cancel)
                    .await?;
            }
            let access = Access::new(temp.path().to_owned(), cluster.api_port);
            credentials(&fleet, &access, cluster, attachment, &Default::default()).await?;
            let client = access.through_balancer().await?;
            for (kind, name) in needs.workloads {
                let (namespace, short) = name.split_once('/').unwrap_or(("default", &name));
                let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("apps", "v1", kind));
                let workloads: Api<DynamicObject> =
                    Api::namespaced_with(client.clone(), namespace, &resource);
                if workloads.get_opt(short).await?.is_none() {
                    unmet.workloads.insert((kind, name));
                }
            }
        }
        Ok(())
    };
    let result: Result<(), Error> = check.await;
    fleet.close().await;
    result.map(|()| unmet)
}
