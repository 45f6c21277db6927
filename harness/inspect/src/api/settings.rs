//! Reads what a pod's settings say about its application: what it calls, where it keeps its data,
//! and whether it can have replicas.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{Pod, PodSpec};
use kube::ResourceExt;
use quorate_model::event::names::{DOES_NOT_NEED, NEEDS};
use quorate_model::snapshot::{Evidence, Singleton};
use quorate_model::{Owner, OwnerKind};

use super::full_name;
use super::mentions::ServiceNames;
use super::outline::Outline;

/// Pods mount these directories to reach the node itself, not to store data.
const SYSTEM_PATHS: [&str; 10] = [
    "/dev",
    "/etc",
    "/lib",
    "/opt/cni",
    "/proc",
    "/run",
    "/sys",
    "/var/lib/kubelet",
    "/var/log",
    "/var/run",
];
/// The endings of the variables that give a member of a cluster its identity.
const ID_VARIABLES: [&str; 4] = ["BROKER_ID", "MEMBER_ID", "NODE_ID", "SERVER_ID"];

/// The facts that remain of a pod's environment, arguments and annotations.
#[derive(Debug, Default)]
pub(super) struct Settings {
    pub(super) calls: Vec<(String, Evidence)>,
    pub(super) dismissed: Vec<String>,
    /// The names in the annotations that belong to no Service.
    pub(super) unknown: Vec<String>,
    pub(super) fixed_id: Option<String>,
}

impl Settings {
    pub(super) fn of(pod: &Pod, spec: &PodSpec, services: &ServiceNames) -> Self {
        let namespace = pod.namespace().unwrap_or_default();
        let mut settings = Self::default();
        // Init containers that exit need their Services only for a start.
        let sidecars = spec.init_containers.iter().flatten();
        let sidecars = sidecars.filter(|container| container.restart_policy.is_some());
        for container in spec.containers.iter().chain(sidecars) {
            for variable in container.env.iter().flatten() {
                let (name, Some(value)) = (&variable.name, &variable.value) else {
                    continue;
                };
                for service in services.mentioned(&namespace, name, value) {
                    settings
                        .calls
                        .push((service, Evidence::Variable(name.clone())));
                }
                if ID_VARIABLES.iter().any(|end| name.ends_with(end))
                    && value.parse::<u32>().is_ok()
                {
                    settings.fixed_id = Some(name.clone());
                }
            }
            let words = container.command.iter().chain(&container.args).flatten();
            let line = words.map(String::as_str).collect::<Vec<_>>().join(" ");
            for service in services.mentioned(&namespace, "", &line) {
                settings.calls.push((service, Evidence::Arguments));
            }
        }
        for key in [NEEDS, DOES_NOT_NEED] {
            let list = pod.annotations().get(key).map_or("", String::as_str);
            for name in list.split([',', ' ', '\n']).filter(|name| !name.is_empty()) {
                let service = if name.contains('/') {
                    name.to_owned()
                } else {
                    format!("{namespace}/{name}")
                };
                if key == DOES_NOT_NEED {
                    settings.dismissed.push(service);
                } else if services.contains(&service) {
                    settings.calls.push((service, Evidence::Declared));
                } else {
                    settings.unknown.push(service);
                }
            }
        }
        settings
    }
}

/// The Services that each ConfigMap mentions, by `NAMESPACE/NAME`.
pub(super) type ConfigMaps = BTreeMap<String, BTreeSet<String>>;

pub(super) fn reduce_config_map(
    map: &Outline,
    services: &ServiceNames,
) -> (String, BTreeSet<String>) {
    let namespace = map.namespace().unwrap_or_default();
    let entries = map.entries();
    let mentioned = entries.iter().flat_map(|(key, text)| {
        // The name of a file says nothing about its lines.
        let key = if text.trim_end().contains('\n') {
            ""
        } else {
            key
        };
        services.mentioned(&namespace, key, text)
    });
    (full_name(map), mentioned.collect())
}

pub(super) fn singleton(deployment: &Outline) -> Option<(Owner, Singleton)> {
    let sign = match deployment.owner_references().first() {
        Some(manager) => Singleton::Managed(manager.kind.clone()),
        None if deployment.strategy() == Some("Recreate") => Singleton::Recreate,
        None => return None,
    };
    let owner = Owner::new(
        OwnerKind::Deployment,
        &deployment.namespace()?,
        &deployment.name_any(),
    );
    Some((owner, sign))
}

/// Returns a directory of the node in which the pod can store data.
pub(super) fn host_path(spec: &PodSpec) -> Option<String> {
    let mounts = spec
        .containers
        .iter()
        .flat_map(|container| &container.volume_mounts)
        .flatten();
    let mut writable = mounts.filter(|mount| mount.read_only != Some(true));
    writable.find_map(|mount| {
        let mut volumes = spec.volumes.iter().flatten();
        let source = volumes
            .find(|volume| volume.name == mount.name)?
            .host_path
            .as_ref()?;
        let path = std::path::Path::new(&source.path);
        let is_system =
            path.parent().is_none() || SYSTEM_PATHS.iter().any(|system| path.starts_with(system));
        (!is_system).then(|| source.path.clone())
    })
}
