//! Asks a real scheduler where the pods of each failure domain would go.
//!
//! The scheduler belongs to a private control plane without kubelets or controllers. This module
//! plays their parts: it taints the failed nodes, and replaces the pods that are lost or preempted.

mod copy;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client, ResourceExt};
use quorate_model::problem::Error;
use quorate_model::snapshot::{FailureDomain, Rescheduling, Snapshot};
use serde_json::json;
use tokio::time::{sleep, timeout};

use self::copy::ClusterCopy;
use super::Objects;
use super::pods::{condition, scheduler_message, unreachable_taint};

/// The longest wait for the scheduler's next decision.
const DECISION_TIMEOUT: Duration = Duration::from_secs(60);
/// The time that the scheduler gets to notice changed nodes.
const NOTICE: Duration = Duration::from_millis(200);
/// A pod stays Pending if nothing happens for this long. The scheduler retries after 1 s.
const RETRY: Duration = Duration::from_millis(1500);

/// Copies a cluster to the empty control plane behind `client`, and fails each domain in turn.
/// `snapshot` must have been computed from `objects`.
///
/// # Errors
/// Fails if the control plane rejects an object or stops responding.
pub async fn simulate(
    client: Client,
    objects: &Objects,
    snapshot: &Snapshot,
) -> Result<Vec<Rescheduling>, Error> {
    let copy = ClusterCopy::create(client.clone(), objects).await?;
    let config = watcher::Config::default();
    let mut events = watcher::watcher(Api::all(client.clone()), config).boxed();
    while !matches!(events.try_next().await?, Some(Event::InitDone) | None) {}

    let mut results = Vec::new();
    for (number, domain) in snapshot.failure_domains().into_iter().enumerate() {
        let mut round = Round {
            client: &client,
            copy: &copy,
            objects,
            snapshot,
            number,
            replacements: BTreeMap::new(),
            removed: BTreeSet::new(),
            result: Rescheduling {
                domain: domain.clone(),
                pending: BTreeMap::new(),
                preempted: BTreeSet::new(),
            },
        };
        round.fail(&domain).await?;
        round.settle(&mut events).await?;
        results.push(round.restore(&domain).await?);
    }
    Ok(results)
}

/// The scheduler's decision about a replacement pod.
#[derive(PartialEq)]
enum Decision {
    Awaited,
    Scheduled,
    Pending(String),
}

/// The failure of one domain. Pods are identified by their index in the snapshot.
struct Round<'a> {
    client: &'a Client,
    copy: &'a ClusterCopy<'a>,
    objects: &'a Objects,
    snapshot: &'a Snapshot,
    number: usize,
    /// The original pod and the decision for each replacement, by the replacement's name.
    replacements: BTreeMap<String, (usize, Decision)>,
    /// The original pods that were lost or preempted.
    removed: BTreeSet<usize>,
    result: Rescheduling,
}

impl Round<'_> {
    async fn fail(&mut self, domain: &FailureDomain) -> kube::Result<()> {
        self.set_unreachable(domain, true).await?;
        let pods = &self.snapshot.pods;
        let is_lost = |&index: &usize| {
            pods[index]
                .node
                .as_ref()
                .is_some_and(|node| domain.nodes.contains(node))
        };
        let mut lost = Vec::from_iter((0..pods.len()).filter(is_lost));
        lost.retain(|&index| pods[index].is_recreated());
        // In a real cluster, they all enter the scheduler's priority queue at once.
        lost.sort_by_key(|&index| Reverse(pods[index].priority));
        for &index in &lost {
            // As on a dead node, the pod stays Terminating.
            self.delete(index, &copy::pod_name(index), 3600).await?;
            self.removed.insert(index);
        }
        sleep(NOTICE).await;
        for index in lost {
            self.replace(index).await?;
        }
        Ok(())
    }

    /// Follows the scheduler until it has placed or rejected every replacement.
    async fn settle(
        &mut self,
        events: &mut BoxStream<'_, watcher::Result<Event<Pod>>>,
    ) -> Result<(), Error> {
        loop {
            let decisions = || self.replacements.values().map(|(_, decision)| decision);
            // A victim's deletion precedes the binding of the pod that preempted it.
            if decisions().all(|decision| *decision == Decision::Scheduled) {
                return Ok(());
            }
            let is_awaited = decisions().any(|decision| *decision == Decision::Awaited);
            let patience = if is_awaited { DECISION_TIMEOUT } else { RETRY };
            let event = match timeout(patience, events.try_next()).await {
                Ok(event) => event?,
                Err(_) if is_awaited => return Err("kube-scheduler stopped responding".into()),
                Err(_) => return Ok(()),
            };
            match event {
                Some(Event::Apply(pod) | Event::InitApply(pod)) => {
                    if let Some((_, known)) = self.replacements.get_mut(&pod.name_any()) {
                        *known = decision(&pod);
                    }
                }
                Some(Event::Delete(pod)) if condition(&pod, "DisruptionTarget").is_some() => {
                    self.replace_victim(&pod.name_any()).await?;
                }
                _ => {}
            }
        }
    }

    async fn replace_victim(&mut self, name: &str) -> kube::Result<()> {
        let replacement = self.replacements.remove(name).map(|(index, _)| index);
        let Some(index) = replacement.or(self.copy.index_of(name)) else {
            return Ok(());
        };
        let pod = &self.snapshot.pods[index];
        if self.removed.insert(index) {
            self.result.preempted.insert(pod.name.clone());
        }
        if pod.owner.as_ref().is_some_and(|it| it.kind.has_replicas()) {
            self.replace(index).await?;
        }
        Ok(())
    }

    async fn replace(&mut self, index: usize) -> kube::Result<()> {
        let name = format!("{}-{}", copy::pod_name(index), self.number);
        let pod = self.copy.pod(index, &name, None);
        self.pods(index)
            .create(&PostParams::default(), &pod)
            .await?;
        self.replacements.insert(name, (index, Decision::Awaited));
        Ok(())
    }

    /// Returns the copy to its original state, and returns the result of the round.
    async fn restore(mut self, domain: &FailureDomain) -> kube::Result<Rescheduling> {
        for (name, (index, decision)) in &self.replacements {
            if let Decision::Pending(reason) = decision {
                let original = self.snapshot.pods[*index].name.clone();
                self.result.pending.insert(original, reason.clone());
            }
            self.delete(*index, name, 0).await?;
        }
        for &index in &self.removed {
            self.delete(index, &copy::pod_name(index), 0).await?;
            self.copy.create_pod(index).await?;
        }
        self.set_unreachable(domain, false).await?;
        Ok(self.result)
    }

    async fn set_unreachable(&self, domain: &FailureDomain, is_down: bool) -> kube::Result<()> {
        for node in &self.objects.nodes {
            let name = node.name_any();
            if !domain.nodes.contains(&self.objects.machine(&name)) {
                continue;
            }
            let mut taints = node
                .spec
                .clone()
                .and_then(|it| it.taints)
                .unwrap_or_default();
            if is_down {
                let added = ["NoSchedule", "NoExecute"].map(unreachable_taint);
                taints.retain(|taint| taint.key != added[0].key);
                taints.extend(added);
            }
            let patch = Patch::Merge(json!({ "spec": { "taints": taints } }));
            let nodes = Api::<Node>::all(self.client.clone());
            nodes.patch(&name, &PatchParams::default(), &patch).await?;
        }
        Ok(())
    }

    async fn delete(&self, index: usize, name: &str, grace_seconds: u32) -> kube::Result<()> {
        let parameters = DeleteParams::default().grace_period(grace_seconds);
        match self.pods(index).delete(name, &parameters).await {
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
            result => result.map(drop),
        }
    }

    fn pods(&self, index: usize) -> Api<Pod> {
        Api::namespaced(self.client.clone(), &self.objects.pods[index].namespace)
    }
}

fn decision(pod: &Pod) -> Decision {
    if pod.spec.iter().any(|spec| spec.node_name.is_some()) {
        return Decision::Scheduled;
    }
    let is_preempting = pod.status.iter().any(|it| it.nominated_node_name.is_some());
    let verdict = condition(pod, "PodScheduled");
    match verdict.filter(|it| it.reason.as_deref() == Some("Unschedulable")) {
        Some(verdict) if !is_preempting => {
            Decision::Pending(scheduler_message(verdict).unwrap_or_default())
        }
        _ => Decision::Awaited,
    }
}
