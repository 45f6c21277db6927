//! Installs the workloads of the topology and of the scenario, and removes the scenario's again.
//!
//! This is set-up: nothing is measured, no request goes through the balancer, and the run is broken
//! if it fails. `install` brings the rendered parts into the cluster, and `ready` says what they
//! still lack. `owned` removes the scenario's, and `versions` notices changes to the topology's.

mod install;
mod objects;
pub(super) mod owned;
mod ready;
mod storage;
mod versions;

use std::time::Duration;

use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::{DeleteParams, ListParams};
use kube::{Api, Client};

use super::testbed::Testbed;
use crate::engine::failure::{Failure, Result, broken, within};
use crate::event::{Phase, Verdict};
use crate::model::{DEFAULT_NAMESPACE, Object, Recipe};
use crate::problem::Problem;
use install::Installer;
use ready::Pods;

/// The pause before the cluster is asked again.
const PAUSE: Duration = Duration::from_millis(500);
/// How long a part waits for all nodes. Afterwards, the gate names a node that is not ready.
const NODES: Duration = Duration::from_secs(40);
/// The time limit for a small change, such as adding volumes.
const SHORT: Duration = Duration::from_secs(90);

/// Installs the workload of the topology on a new cluster.
pub(super) async fn install_shared(testbed: &Testbed, recipe: &Recipe) -> Result<()> {
    let installer = Installer::new(testbed).await?;
    if storage::is_needed(&testbed.scenario) {
        storage::provide(&installer).await?;
    }
    let has_own_plugin = recipe.kubernetes.network_plugin.is_workload();
    for (index, rendered) in testbed.workloads.shared.iter().enumerate() {
        // No node is ready without a network plugin, and the default workload runs on all anyway.
        let is_plugin = index == 0 && has_own_plugin;
        if !is_plugin && !recipe.workload.is_default() {
            await_nodes(&installer).await;
        }
        installer
            .install(&format!("workload-{}", index + 1), rendered)
            .await?;
    }
    if has_own_plugin {
        finish_network(&installer).await?;
    }
    versions::save(&installer).await
}

/// Fails if an earlier run has changed the workload. Replaces the volumes that it has used.
pub(super) async fn prepare_reuse(testbed: &Testbed) -> Result<()> {
    let installer = Installer::new(testbed).await?;
    versions::compare(&installer).await?;
    if storage::is_needed(&testbed.scenario) {
        storage::provide(&installer).await?;
    }
    Ok(())
}

/// Installs the workload of the scenario on a healthy cluster. Then all objects that its checks
/// name must exist.
pub(super) async fn install_own(testbed: &Testbed) -> Result<()> {
    let scenario = &testbed.scenario;
    let is_known = scenario.workload.parts.is_empty()
        && scenario
            .topology
            .recipe()
            .is_none_or(|recipe| !recipe.workload.has_unknown_objects());
    if is_known {
        return Ok(());
    }
    let installer = Installer::new(testbed).await?;
    for (index, rendered) in testbed.workloads.own.iter().enumerate() {
        owned::claim(&installer, rendered).await?;
        let name = format!("scenario-workload-{}", index + 1);
        let installed = installer.install(&name, rendered).await;
        let claimed = owned::claim_release(&installer, &rendered.part).await;
        installed.and(claimed)?;
    }
    find_named_objects(&installer).await
}

/// Removes the workload of the scenario from a cluster that the next run will use. Returns whether
/// it is gone. From a cluster that somebody else built, it is removed with the rest of the ledger.
pub(super) async fn remove_own(testbed: &Testbed) -> bool {
    let objects = testbed.owned.take();
    if objects.is_empty() {
        return true;
    }
    let span = testbed
        .recorder
        .span(Phase::CleanUp, "remove the workload of the scenario");
    let work = async {
        let client = testbed.access.through_balancer().await.map_err(broken)?;
        owned::remove(&client, &objects, None, |message| span.progress(message)).await;
        Ok(())
    };
    let limit = testbed.fleet.timeout(owned::LIMIT);
    let failure = within(limit, &span, &testbed.cancel, work).await.err();
    // This does not change the verdict: the next run builds a new cluster.
    span.end(Verdict::Passed, failure.as_ref().map(Failure::reason));
    failure.is_none()
}

/// The part of the gate that fails unless the workloads have all their pods.
pub(super) async fn inspect(testbed: &Testbed, client: &Client) -> Result<()> {
    let has_begun = testbed.proven.get();
    let own = testbed.workloads.own.iter().filter(|_| has_begun);
    // Commands, tests and other users of the cluster may start pods that never run.
    let may_have_changed =
        has_begun && (testbed.scenario.has_procedure() || !testbed.fleet.is_built());
    for rendered in testbed.workloads.shared.iter().chain(own) {
        let pods = if may_have_changed {
            Pods::OfObjects
        } else {
            Pods::of(testbed, rendered)
        };
        let lack = ready::lack(client, rendered, pods, has_begun).await;
        let failed = |error| Failure::Failed(format!("cannot get the workload: {error}"));
        if let Some(lack) = lack.map_err(failed)? {
            return Err(Failure::Failed(lack.to_string()));
        }
    }
    Ok(())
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
        .run_until_cancelled(tokio::time::timeout(fleet.timeout(NODES), wait))
        .await;
}

/// Starts the pods that test the user's network plugin, and spreads those of the DNS, which have
/// gone to the first node that was ready.
async fn finish_network(installer: &Installer<'_>) -> Result<()> {
    await_nodes(installer).await;
    let work = async {
        installer
            .apply(include_str!("pod-network.yaml"), None)
            .await?;
        let pods: Api<Pod> = Api::namespaced(installer.client.clone(), "kube-system");
        let dns = ListParams::default().labels("k8s-app=kube-dns");
        let deleted = pods.delete_collection(&DeleteParams::default(), &dns).await;
        deleted.map(drop).map_err(broken)
    };
    installer
        .step("start the pods that test the network", SHORT, work)
        .await
}

/// Fails if a check names an object that does not exist. A typo must not be blamed on the cluster.
async fn find_named_objects(installer: &Installer<'_>) -> Result<()> {
    let scenario = &installer.testbed.scenario;
    if scenario.has_procedure() {
        return Ok(());
    }
    for (step, check) in scenario.checks() {
        let Some((kind, name)) = check.spec().workload else {
            continue;
        };
        let (namespace, name) = name.split_once('/').unwrap_or((DEFAULT_NAMESPACE, name));
        let object = Object {
            api_version: "apps/v1".to_owned(),
            ..Object::core(kind, namespace, name)
        };
        let found = objects::get(&installer.client, &object).await;
        if found.map_err(broken)?.is_none() {
            return Err(broken(Problem::new(
                format!("line {} needs {object}, which does not exist", step.line()),
                "correct the name; write `NAMESPACE/NAME` if it is not in `default`",
            )));
        }
    }
    Ok(())
}
