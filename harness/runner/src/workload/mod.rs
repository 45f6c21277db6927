//! Installs the workloads of the topology and of the scenario, and removes the scenario's again.
//!
//! This is set-up: nothing is measured, no request goes through the balancer, and the run is broken
//! if it fails. `install` brings the rendered parts into the cluster, and `ready` says what they
//! still lack. `owned` removes the scenario's, and `versions` notices changes to the topology's.

pub(crate) mod clear;
pub(crate) mod foreign;
mod install;
mod inventory;
pub(crate) mod names;
pub(crate) mod objects;
pub(crate) mod observer_pods;
pub(crate) mod owned;
mod ready;
mod storage;
pub(crate) mod test_namespace;
pub(crate) mod versions;

use std::time::Duration;

use install::Installer;
pub(crate) use inventory::Inventory;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::{DeleteParams, ListParams};
use kube::{Api, Client};
use quorate_engine::failure::{Failure, Result, failed, run_error, within};
use quorate_model::event::{Phase, Verdict};
use quorate_model::{Mismatch, NetworkPlugin, SymptomKind};
use ready::Pods;

use crate::testbed::Testbed;

/// The pause before the cluster is asked again.
pub(crate) const PAUSE: Duration = Duration::from_millis(500);
/// How long a part waits for all nodes. Afterwards, the health check names a node that is not ready.
const NODES_TIMEOUT: Duration = Duration::from_secs(40);
/// The time limit for a small change, such as adding the storage class.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(90);

/// Installs the workload of the topology on a new cluster.
pub(crate) async fn install_shared(testbed: &Testbed) -> Result<()> {
    let installer = Installer::new(testbed).await?;
    storage::provide(&installer).await?;
    let cluster = &testbed.scenario.cluster;
    let has_own_plugin = cluster.network_plugin == Some(NetworkPlugin::Workload);
    for (index, rendered) in testbed.workloads.shared.iter().enumerate() {
        // No node is ready without a network plugin, and the default workload runs on all anyway.
        let is_plugin = index == 0 && has_own_plugin;
        if !is_plugin && !cluster.workload.is_default() {
            await_nodes(&installer).await;
        }
        let name = format!("workload-{}", index + 1);
        Box::pin(installer.install(&name, rendered)).await?;
    }
    if has_own_plugin {
        spread_dns(&installer).await?;
    }
    observer_pods::create(testbed, &installer.client).await
}

/// Fails if an earlier run has changed the workload. That run may have needed no storage class.
pub(crate) async fn prepare_reuse(testbed: &Testbed) -> Result<()> {
    let installer = Installer::new(testbed).await?;
    versions::compare(testbed, &installer.client).await?;
    storage::provide(&installer).await
}

/// Installs the workload of the scenario on a healthy cluster, and returns what the health check must find
/// after the last step.
pub(crate) async fn complete(testbed: &Testbed, client: &Client) -> Result<Inventory> {
    install_scenario_workload(testbed).await?;
    ask(testbed, async || Inventory::take(testbed, client).await).await
}

async fn install_scenario_workload(testbed: &Testbed) -> Result<()> {
    if testbed.workloads.own.is_empty() {
        return Ok(());
    }
    let installer = Installer::new(testbed).await?;
    for (index, rendered) in testbed.workloads.own.iter().enumerate() {
        owned::claim(&installer, rendered).await?;
        owned::claim_rest_of_chart(&installer, rendered).await?;
        let name = format!("scenario-workload-{}", index + 1);
        let installed = installer.install(&name, rendered).await;
        let claimed = owned::claim_release(&installer, &rendered.part).await;
        let recorded = owned::record_uids(&installer).await;
        installed.and(claimed).and(recorded)?;
    }
    Ok(())
}

/// Removes the workload of the scenario from a cluster that the next run will use. Returns whether
/// it is gone. From a cluster that somebody else built, it is removed with the rest of the ledger.
pub(crate) async fn remove_scenario_workload(testbed: &Testbed) -> bool {
    let owned = testbed.owned.take();
    if owned.objects.is_empty() {
        return true;
    }
    let span = testbed
        .recorder
        .span(Phase::CleanUp, "remove the workload of the scenario");
    let work = async {
        let client = testbed.access.through_balancer().await.map_err(run_error)?;
        let kept = owned::remove(&client, &owned, None, |message| span.progress(message)).await;
        if kept.is_empty() || testbed.persistent.is_some() {
            kept.iter().for_each(|it| testbed.recorder.notice(it));
            return Ok(());
        }
        Err(run_error(
            "it now holds objects that Quorate did not create, so the next run gets a new cluster",
        ))
    };
    let limit = testbed.fleet.timeout(owned::LIMIT);
    let failure = within(limit, &span, &testbed.cancel, work).await.err();
    // This does not change the verdict: the next run builds a new cluster.
    span.end(Verdict::Passed, failure.as_ref().map(Failure::reason));
    failure.is_none()
}

/// The part of the health check that fails unless the workloads have all their pods.
pub(crate) async fn inspect(
    testbed: &Testbed,
    client: &Client,
    inventory: Option<&Inventory>,
) -> Result<()> {
    match lack(testbed, client, inventory).await {
        Ok(None) => Ok(()),
        Ok(Some(lack)) => Err(Failure::Failed(lack)),
        Err(error) => Err(failed(
            SymptomKind::ApiUnavailable,
            format!("cannot get the workload: {error}"),
        )),
    }
}

async fn lack(
    testbed: &Testbed,
    client: &Client,
    inventory: Option<&Inventory>,
) -> kube::Result<Option<Mismatch>> {
    // First, so that a pod which appears meanwhile must be ready too.
    if let Some(inventory) = inventory
        && let Some(lack) = inventory.lack(client).await?
    {
        return Ok(Some(lack));
    }
    let has_begun = inventory.is_some();
    let own = testbed.workloads.own.iter().filter(|_| has_begun);
    for rendered in testbed.workloads.shared.iter().chain(own) {
        let pods = Pods::of(testbed, rendered);
        if let Some(lack) = ready::lack(client, rendered, pods, has_begun).await? {
            return Ok(Some(lack.mismatch));
        }
    }
    Ok(None)
}

/// Waits until pods can be scheduled on all nodes. Otherwise, all would go to those that are ready
/// first.
async fn await_nodes(installer: &Installer<'_>) {
    let nodes: Api<Node> = Api::all(installer.client.clone());
    // A node is Ready a moment before it loses this taint.
    let is_ready = |node: &Node| {
        let mut taints = node.spec.iter().flat_map(|it| it.taints.iter().flatten());
        taints.all(|taint| taint.key != "node.kubernetes.io/not-ready")
    };
    let wait = async {
        let all = ListParams::default();
        while !nodes
            .list(&all)
            .await
            .is_ok_and(|it| it.iter().all(is_ready))
        {
            tokio::time::sleep(PAUSE).await;
        }
    };
    let Testbed { fleet, cancel, .. } = installer.testbed;
    cancel
        .run_until_cancelled(tokio::time::timeout(fleet.timeout(NODES_TIMEOUT), wait))
        .await;
}

/// Spreads the pods of the DNS, which have gone to the first node that was ready.
async fn spread_dns(installer: &Installer<'_>) -> Result<()> {
    await_nodes(installer).await;
    let work = async {
        let pods: Api<Pod> = Api::namespaced(installer.client.clone(), "kube-system");
        let dns = ListParams::default().labels("k8s-app=kube-dns");
        let deleted = pods.delete_collection(&DeleteParams::default(), &dns).await;
        deleted.map(drop).map_err(run_error)
    };
    installer
        .step("spread the pods of the DNS", CHANGE_TIMEOUT, work)
        .await
}

/// Reads from the API, and tries again for a while if that fails.
async fn ask<T>(testbed: &Testbed, read: impl AsyncFn() -> kube::Result<T>) -> Result<T> {
    let mut reason = "the API does not answer".to_owned();
    let attempts = Box::pin(async {
        loop {
            match read().await {
                Ok(answer) => return answer,
                Err(error) => reason = error.to_string(),
            }
            tokio::time::sleep(PAUSE).await;
        }
    });
    let answer = tokio::time::timeout(testbed.fleet.timeout(CHANGE_TIMEOUT), attempts);
    let answer = testbed.cancel.run_until_cancelled(answer).await;
    answer
        .ok_or(Failure::Interrupted)?
        .map_err(|_| run_error(format!("cannot read the workload: {reason}")))
}
