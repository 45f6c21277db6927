//! Finds the nodes to which a pod could move, according to its selectors, tolerations and volumes.
//!
//! Constraints between pods, such as anti-affinity, are left to the real scheduler in `simulation`.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use k8s_openapi::api::core::v1::{
    Node, NodeSelector, NodeSelectorRequirement, PersistentVolumeSpec, PodSpec,
};
use kube::ResourceExt;
use quorate_model::snapshot::{NodeConstraint, PodObstacle, PodSnapshot, Volume};
use quorate_model::{MachineName, OwnerKind};

use super::pods::{PodRecord, toleration};
use super::{Objects, disks};

const HOSTNAME_LABEL: &str = "kubernetes.io/hostname";
/// The default limit on the number of images in a node's status.
const MAX_LISTED_IMAGES: usize = 50;

pub(super) struct Placement<'a> {
    objects: &'a Objects,
    /// The bound volumes, by the namespace and name of their claim.
    volumes: HashMap<(&'a str, &'a str), &'a PersistentVolumeSpec>,
    /// The names under which nodes list their attached volumes.
    attached: HashSet<&'a str>,
    /// The key of the node set for each combination of constraints, by its JSON text.
    known_sets: HashMap<String, String>,
}

impl<'a> Placement<'a> {
    pub(super) fn new(objects: &'a Objects) -> Self {
        let volumes = objects.volumes.iter().filter_map(|volume| {
            let spec = volume.spec.as_ref()?;
            let claim = spec.claim_ref.as_ref()?;
            Some(((claim.namespace.as_deref()?, claim.name.as_deref()?), spec))
        });
        let statuses = objects.nodes.iter().flat_map(|node| &node.status);
        let attached = statuses.flat_map(|it| &it.volumes_attached).flatten();
        Self {
            objects,
            volumes: volumes.collect(),
            attached: attached.map(|volume| volume.name.as_str()).collect(),
            known_sets: HashMap::new(),
        }
    }

    /// Returns the name and volume of each bound claim that `pod` mounts.
    pub(super) fn volumes_of(
        &self,
        pod: &'a PodRecord,
    ) -> Vec<(&'a str, &'a PersistentVolumeSpec)> {
        let bound = pod.claims.iter().filter_map(|claim| {
            let volume = self
                .volumes
                .get(&(pod.namespace.as_str(), claim.as_str()))?;
            Some((claim.as_str(), *volume))
        });
        bound.collect()
    }

    /// Fills in the volume, tie and eligible nodes of `summary`, and returns the other reasons why
    /// the pod could not start on another node.
    pub(super) fn describe(
        &mut self,
        pod: &'a PodRecord,
        summary: &mut PodSnapshot,
        node_sets: &mut BTreeMap<String, Vec<MachineName>>,
    ) -> Vec<PodObstacle> {
        let volumes = self.volumes_of(pod);
        let zonal = volumes.iter().find_map(|&(claim, volume)| {
            let zone = only_value(volume_affinity(volume)?, |label| label.ends_with("/zone"))?;
            Some((claim, Some(zone.clone())))
        });
        let first = pod
            .claims
            .first()
            .or(pod.disks.first().map(|(name, _)| name));
        let first = first.map(|claim| (claim.as_str(), None));
        summary.volume = zonal.or(first).map(|(claim, zone)| Volume {
            claim: claim.to_owned(),
            zone,
        });
        summary.tie = tie(&pod.scheduling, &volumes);
        for (claim, volume) in &volumes {
            if let Some(name) = self.exclusive_attachment(volume) {
                summary.attachments.insert((*claim).to_owned(), name);
            }
            if let (Some(directory), None) = (&volume.host_path, volume_affinity(volume)) {
                summary.host_path = Some(directory.path.clone());
            }
        }
        for (name, disk) in &pod.disks {
            summary
                .attachments
                .insert(name.clone(), disk.attachment(self.attached.iter().copied()));
        }
        let owner = summary.owner.as_ref();
        if self.objects.nodes.is_empty() || owner.is_none_or(|it| it.kind == OwnerKind::DaemonSet) {
            return Vec::new();
        }
        let of_volumes = volumes.iter().filter_map(|(_, it)| volume_affinity(it));
        let selectors = Vec::from_iter(of_volumes.chain(pod_affinity(&pod.scheduling)));
        summary.eligible_nodes = Some(self.node_set(&pod.scheduling, &selectors, node_sets));

        let mut obstacles = Vec::new();
        if let Some(claim) = summary.attachments.keys().next() {
            obstacles.push(PodObstacle::AttachedVolume(claim.clone()));
        }
        for image in &pod.local_images {
            let nodes = self.objects.nodes.iter();
            let mut others = nodes.filter(|node| pod.node != Some(node.name_any()));
            if !others.any(|node| may_have(node, image)) {
                obstacles.push(PodObstacle::LocalImage(image.clone()));
            }
        }
        obstacles
    }

    /// Adds the eligible nodes to `node_sets`, and returns their key. The key is a hash of the
    /// names, so it means the same in all snapshots of a run.
    fn node_set(
        &mut self,
        spec: &PodSpec,
        selectors: &[&NodeSelector],
        node_sets: &mut BTreeMap<String, Vec<MachineName>>,
    ) -> String {
        let objects = self.objects;
        let constraints = (&spec.node_selector, &spec.tolerations, selectors);
        let constraints = serde_json::to_string(&constraints).unwrap_or_default();
        let key = self.known_sets.entry(constraints).or_insert_with(|| {
            let eligible = objects.nodes.iter().filter(|node| {
                selectors.iter().all(|selector| selects(selector, node)) && admits(node, spec)
            });
            let names = Vec::from_iter(eligible.map(|node| objects.machine(&node.name_any())));
            let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(&names);
            let key = format!("{hash:x}");
            node_sets.insert(key.clone(), names);
            key
        });
        key.clone()
    }

    /// Returns a volume's name in the status of nodes, if only one node can attach it at a time.
    fn exclusive_attachment(&self, volume: &PersistentVolumeSpec) -> Option<String> {
        let name = if let Some(csi) = &volume.csi {
            // Some drivers mount volumes without attaching them.
            let name = format!("kubernetes.io/csi/{}^{}", csi.driver, csi.volume_handle);
            self.attached.contains(name.as_str()).then_some(name)?
        } else if let Some(disk) = disks::of_persistent_volume(volume) {
            disk.attachment(self.attached.iter().copied())
        } else if let Some(iscsi) = &volume.iscsi {
            format!(
                "kubernetes.io/iscsi/{}:{}:{}",
                iscsi.target_portal, iscsi.iqn, iscsi.lun
            )
        } else {
            let fc = volume.fc.as_ref()?;
            match (&fc.target_wwns, fc.lun) {
                (Some(names), Some(lun)) => format!("kubernetes.io/fc/[{}]:{lun}", names.join(" ")),
                _ => format!("kubernetes.io/fc/[{}]", fc.wwids.as_ref()?.join(" ")),
            }
        };
        let mut modes = volume.access_modes.iter().flatten();
        modes
            .all(|mode| mode.starts_with("ReadWriteOnce"))
            .then_some(name)
    }
}

fn volume_affinity(volume: &PersistentVolumeSpec) -> Option<&NodeSelector> {
    volume.node_affinity.as_ref()?.required.as_ref()
}

fn pod_affinity(spec: &PodSpec) -> Option<&NodeSelector> {
    let affinity = spec.affinity.as_ref()?.node_affinity.as_ref()?;
    let required = &affinity.required_during_scheduling_ignored_during_execution;
    required.as_ref()
}

/// Returns the volume claim or spec field that pins a pod to a single node, if any.
fn tie(spec: &PodSpec, volumes: &[(&str, &PersistentVolumeSpec)]) -> Option<NodeConstraint> {
    let names_node = |selector: Option<&NodeSelector>| {
        selector.is_some_and(|it| only_value(it, |label| label == HOSTNAME_LABEL).is_some())
    };
    let mut labels = spec.node_selector.iter().flatten();
    if let Some((claim, _)) = volumes
        .iter()
        .find(|(_, it)| names_node(volume_affinity(it)))
    {
        Some(NodeConstraint::Claim((*claim).to_owned()))
    } else if labels.any(|(label, _)| label == HOSTNAME_LABEL) {
        Some(NodeConstraint::Field("nodeSelector".to_owned()))
    } else if names_node(pod_affinity(spec)) {
        Some(NodeConstraint::Field("nodeAffinity".to_owned()))
    } else {
        None
    }
}

/// Returns the value that `selector` requires for a label, if it allows only one.
fn only_value(selector: &NodeSelector, is_label: fn(&str) -> bool) -> Option<&String> {
    let [term] = &selector.node_selector_terms[..] else {
        return None;
    };
    let mut expressions = term.match_expressions.iter().flatten();
    expressions.find_map(|expression| match expression.values.as_deref()? {
        [value] if expression.operator == "In" && is_label(&expression.key) => Some(value),
        _ => None,
    })
}

pub(super) fn is_ready(node: &Node) -> bool {
    let mut conditions = node.status.iter().flat_map(|it| &it.conditions).flatten();
    conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True")
}

/// Returns whether a node is ready, schedulable, and fits a pod's `nodeSelector` and tolerations.
fn admits(node: &Node, pod: &PodSpec) -> bool {
    let mut labels = pod.node_selector.iter().flatten();
    let mut taints = node.spec.iter().flat_map(|spec| &spec.taints).flatten();
    labels.all(|(label, value)| node.labels().get(label) == Some(value))
        && is_ready(node)
        && node.spec.iter().all(|it| it.unschedulable != Some(true))
        && taints.all(|it| it.effect == "PreferNoSchedule" || toleration(pod, it).is_some())
}

fn selects(selector: &NodeSelector, node: &Node) -> bool {
    selector.node_selector_terms.iter().any(|term| {
        let mut labels = term.match_expressions.iter().flatten();
        // The only supported field is the node's name.
        let mut fields = term.match_fields.iter().flatten();
        labels.all(|label| satisfies(node.labels().get(&label.key), label))
            && fields.all(|field| satisfies(node.metadata.name.as_ref(), field))
    })
}

fn satisfies(value: Option<&String>, requirement: &NodeSelectorRequirement) -> bool {
    let values = requirement.values.as_deref().unwrap_or_default();
    let number = |text: Option<&String>| text?.parse::<i64>().ok();
    let numbers = || number(value).zip(number(values.first()));
    match requirement.operator.as_str() {
        "In" => value.is_some_and(|value| values.contains(value)),
        "NotIn" => value.is_none_or(|value| !values.contains(value)),
        "Exists" => value.is_some(),
        "DoesNotExist" => value.is_none(),
        "Gt" => numbers().is_some_and(|(value, limit)| value > limit),
        "Lt" => numbers().is_some_and(|(value, limit)| value < limit),
        _ => true,
    }
}

/// Returns whether a node lists an image, or has an image list that is missing or may be truncated.
fn may_have(node: &Node, image: &str) -> bool {
    let listed = Vec::from_iter(node.status.iter().flat_map(|it| &it.images).flatten());
    // The node reports normalized names, which include the default registry and tag.
    let suffixes = [format!("/{image}"), format!("/{image}:latest")];
    let mut names = listed.iter().flat_map(|entry| &entry.names).flatten();
    !(1..MAX_LISTED_IMAGES).contains(&listed.len())
        || names.any(|name| {
            let name = format!("/{name}");
            suffixes.iter().any(|suffix| name.ends_with(suffix))
        })
}
