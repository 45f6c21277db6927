//! Copies the objects that the scheduler reads to a private control plane.
//!
//! The copy has no webhooks, aggregated APIs or node addresses, so nothing in it can make the
//! control plane contact the real cluster.

use std::collections::{BTreeMap, BTreeSet};

use futures::{TryStreamExt, stream};
use k8s_openapi::api::apps::v1::ReplicaSet;
use k8s_openapi::api::core::v1::{
    Namespace, Node, PersistentVolume, PersistentVolumeClaim, PersistentVolumeClaimVolumeSource,
    Pod, PodSpec, Volume,
};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::api::{Patch, PatchParams, PostParams};
use kube::core::Request;
use kube::{Api, Client, Resource, ResourceExt};
use quorate_model::Owner;
use serde::Serialize;
use serde::de::IgnoredAny;
use serde_json::json;

use crate::api::Objects;
use crate::api::placement::Placement;

/// The label by which the copy of a controller selects its pods.
const CONTROLLER_LABEL: &str = "quorate-controller";
/// The maximum number of pods that are created concurrently.
const CONCURRENCY: usize = 16;

pub(super) struct ClusterCopy<'a> {
    client: Client,
    objects: &'a Objects,
    placement: Placement<'a>,
    /// The name of the ReplicaSet that stands for each controller. The scheduler spreads the pods
    /// of a ReplicaSet by default.
    controllers: BTreeMap<&'a Owner, String>,
    /// The index of each pod in `objects`, by its name in the copy.
    indexes: BTreeMap<String, usize>,
}

/// Returns the name of a pod in the copy, which is unique across namespaces.
pub(super) fn pod_name(index: usize) -> String {
    format!("pod{index}")
}

impl<'a> ClusterCopy<'a> {
    pub(super) async fn create(client: Client, objects: &'a Objects) -> kube::Result<Self> {
        let owners = objects.pods.iter().flat_map(|pod| &pod.summary.owner);
        let owners = BTreeSet::from_iter(owners.filter(|owner| owner.kind.has_replicas()));
        let names = (0..).map(|number| format!("controller{number}"));
        let running = (0..objects.pods.len()).filter(|&index| {
            let pod = &objects.pods[index];
            pod.node.is_some() && !pod.summary.terminating
        });
        let copy = Self {
            client,
            objects,
            placement: Placement::new(objects),
            controllers: owners.into_iter().zip(names).collect(),
            indexes: running.map(|index| (pod_name(index), index)).collect(),
        };
        copy.create_nodes_and_namespaces().await?;
        copy.create_controllers().await?;
        copy.create_volumes().await?;
        copy.create_budgets().await?;
        stream::iter(copy.indexes.values().copied().map(Ok))
            .try_for_each_concurrent(CONCURRENCY, |index| copy.create_pod(index))
            .await?;
        Ok(copy)
    }

    pub(super) fn index_of(&self, name: &str) -> Option<usize> {
        self.indexes.get(name).copied()
    }

    /// Creates a pod on the node on which it runs in the real cluster.
    pub(super) async fn create_pod(&self, index: usize) -> kube::Result<()> {
        let record = &self.objects.pods[index];
        let pod = self.pod(index, &pod_name(index), record.node.as_deref());
        self.post::<Pod>(Some(&record.namespace), &pod).await
    }

    /// Builds the copy of a pod. Without a `node`, the scheduler picks one.
    pub(super) fn pod(&self, index: usize, name: &str, node: Option<&str>) -> Pod {
        let record = &self.objects.pods[index];
        let mut metadata = ObjectMeta {
            name: Some(name.to_owned()),
            labels: Some(record.labels.clone()),
            ..ObjectMeta::default()
        };
        let owner = record.summary.owner.as_ref();
        if let Some(controller) = owner.and_then(|owner| self.controllers.get(owner)) {
            let labels = metadata.labels.get_or_insert_default();
            labels.insert(CONTROLLER_LABEL.to_owned(), controller.clone());
            metadata.owner_references = Some(vec![OwnerReference {
                api_version: "apps/v1".to_owned(),
                kind: "ReplicaSet".to_owned(),
                name: controller.clone(),
                uid: controller.clone(),
                controller: Some(true),
                ..OwnerReference::default()
            }]);
        }
        let claims = self.placement.volumes_of(record).into_iter().enumerate();
        let volumes = claims.map(|(number, (claim, _))| Volume {
            name: format!("volume{number}"),
            persistent_volume_claim: Some(PersistentVolumeClaimVolumeSource {
                claim_name: claim.to_owned(),
                read_only: None,
            }),
            ..Volume::default()
        });
        let mut spec = PodSpec {
            node_name: node.map(str::to_owned),
            volumes: Some(volumes.collect()),
            // No kubelet confirms the deletion of a preempted pod.
            termination_grace_period_seconds: Some(0),
            ..PodSpec::clone(&record.scheduling)
        };
        remove_merged_label_keys(&mut spec);
        Pod {
            metadata,
            spec: Some(spec),
            status: None,
        }
    }

    async fn create_nodes_and_namespaces(&self) -> kube::Result<()> {
        for node in &self.objects.nodes {
            let spec = node.spec.clone().unwrap_or_default();
            let resources = node.status.as_ref().map(|status| &status.allocatable);
            let node = json!({
                "metadata": { "name": node.name_any(), "labels": node.labels() },
                "spec": { "taints": spec.taints, "unschedulable": spec.unschedulable },
                "status": { "allocatable": resources, "capacity": resources },
            });
            self.post::<Node>(None, &node).await?;
        }
        for namespace in &self.objects.namespaces {
            let metadata = json!({ "name": namespace.name_any(), "labels": namespace.labels() });
            let namespace = json!({ "metadata": metadata });
            self.post::<Namespace>(None, &namespace).await?;
        }
        Ok(())
    }

    async fn create_controllers(&self) -> kube::Result<()> {
        for (owner, name) in &self.controllers {
            let labels = json!({ CONTROLLER_LABEL: name });
            let spec = json!({ "containers": [{ "name": "none", "image": "none" }] });
            let set = json!({
                "metadata": { "name": name },
                "spec": {
                    "selector": { "matchLabels": labels },
                    "template": { "metadata": { "labels": labels }, "spec": spec },
                },
            });
            self.post::<ReplicaSet>(Some(&owner.namespace), &set)
                .await?;
        }
        Ok(())
    }

    async fn create_volumes(&self) -> kube::Result<()> {
        let size = json!({ "storage": "1" });
        let mounts = self.objects.pods.iter().flat_map(|pod| {
            let volumes = self.placement.volumes_of(pod).into_iter();
            volumes.map(|(claim, volume)| ((&pod.namespace, claim), volume))
        });
        let mounts = BTreeMap::from_iter(mounts).into_iter().enumerate();
        for (number, ((namespace, claim), original)) in mounts {
            let name = format!("volume{number}");
            let modes = &original.access_modes;
            let volume = json!({
                "metadata": { "name": name },
                "spec": {
                    "accessModes": modes,
                    "capacity": size,
                    "hostPath": { "path": "/none" },
                    "nodeAffinity": original.node_affinity,
                },
            });
            let bound = json!({ "pv.kubernetes.io/bind-completed": "yes" });
            let claim = json!({
                "metadata": { "name": claim, "annotations": bound },
                "spec": { "accessModes": modes, "resources": { "requests": size }, "volumeName": name },
            });
            self.post::<PersistentVolume>(None, &volume).await?;
            self.post::<PersistentVolumeClaim>(Some(namespace), &claim)
                .await?;
        }
        Ok(())
    }

    /// The scheduler prefers victims whose budget allows a disruption.
    async fn create_budgets(&self) -> kube::Result<()> {
        for original in &self.objects.budgets {
            let name = original.name_any();
            let namespace = original.namespace().unwrap_or_default();
            let budget = json!({ "metadata": { "name": name }, "spec": original.spec });
            self.post::<PodDisruptionBudget>(Some(&namespace), &budget)
                .await?;
            let status = Patch::Merge(json!({ "status": original.status }));
            let api = Api::<PodDisruptionBudget>::namespaced(self.client.clone(), &namespace);
            api.patch_status(&name, &PatchParams::default(), &status)
                .await?;
        }
        Ok(())
    }

    async fn post<K: Resource<DynamicType = ()>>(
        &self,
        namespace: Option<&str>,
        object: &impl Serialize,
    ) -> kube::Result<()> {
        let body = serde_json::to_vec(object).map_err(kube::Error::SerdeError)?;
        let request = Request::new(K::url_path(&(), namespace))
            .create(&PostParams::default(), body)
            .map_err(kube::Error::BuildRequest)?;
        match self.client.request::<IgnoredAny>(request).await {
            // The API server creates namespaces such as `default` itself.
            Err(kube::Error::Api(status)) if status.code == 409 => Ok(()),
            result => result.map(drop),
        }
    }
}

/// An API server adds `matchLabelKeys` to their selector, and rejects keys that are already there.
fn remove_merged_label_keys(spec: &mut PodSpec) {
    for constraint in spec.topology_spread_constraints.iter_mut().flatten() {
        let selector = constraint.label_selector.clone().unwrap_or_default();
        let merged = selector.match_expressions.unwrap_or_default();
        if let Some(keys) = &mut constraint.match_label_keys {
            keys.retain(|key| merged.iter().all(|expression| expression.key != *key));
        }
    }
    let Some(affinity) = &mut spec.affinity else {
        return;
    };
    let near = affinity.pod_affinity.iter_mut().map(|it| {
        let preferred = &mut it.preferred_during_scheduling_ignored_during_execution;
        (
            &mut it.required_during_scheduling_ignored_during_execution,
            preferred,
        )
    });
    let apart = affinity.pod_anti_affinity.iter_mut().map(|it| {
        let preferred = &mut it.preferred_during_scheduling_ignored_during_execution;
        (
            &mut it.required_during_scheduling_ignored_during_execution,
            preferred,
        )
    });
    for (required, preferred) in near.chain(apart) {
        let preferred = preferred.iter_mut().flatten();
        let preferred = preferred.map(|weighted| &mut weighted.pod_affinity_term);
        for term in required.iter_mut().flatten().chain(preferred) {
            term.match_label_keys = None;
            term.mismatch_label_keys = None;
        }
    }
}
