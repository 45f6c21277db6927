//! Combines the settings of all pods into the dependencies, roles and singletons of their workloads.

mod ingresses;
mod missing;
mod parts;
mod secrets;
mod services;

use std::collections::BTreeSet;

use quorate_model::event::names::NEEDS;
use quorate_model::gap::Gap;
use quorate_model::snapshot::{Evidence, PodSnapshot, Sign, Singleton, Snapshot};

pub(crate) use self::missing::MissingServices;
use super::mentions::Purpose;
use super::pods::{ConfigMapUse, PodRecord};
use super::{ApiServers, Objects};
use crate::dependencies::Dependencies;

/// Returns the dependencies in the pods' settings, and adds their other facts to `snapshot`.
pub(crate) fn describe(objects: &Objects, snapshot: &mut Snapshot) -> Dependencies {
    services::describe(objects, snapshot);
    let mut dependencies = Dependencies::default();
    snapshot
        .singletons
        .extend(objects.singletons.iter().cloned());
    for (record, pod) in objects.pods.iter().zip(&mut snapshot.pods) {
        add_calls(objects, record, pod, &mut dependencies);
        let Some(owner) = &pod.owner else { continue };
        let settings = &record.settings;
        for service in &settings.dismissed {
            dependencies.dismiss(pod, service);
        }
        for service in &settings.unknown {
            snapshot.gaps.push(Gap::new(
                format!("dependency:{owner}:{service}"),
                format!("the dependency of {owner} on {service}"),
                "no such Service exists",
                format!(
                    "in the annotation `{NEEDS}`, name a Service as `NAME` or `NAMESPACE/NAME`"
                ),
            ));
        }
        if let Some(variable) = &settings.fixed_id {
            snapshot
                .singletons
                .insert(owner.clone(), Singleton::FixedId(variable.clone()));
        }
    }
    dependencies
}

/// Adds the links that no setting of a pod states. A prediction has nothing better to go by,
/// whereas a run observes its requests.
pub(crate) async fn infer(
    api: &ApiServers,
    objects: &Objects,
    snapshot: &mut Snapshot,
) -> MissingServices {
    let authenticators = ingresses::describe(api, objects, snapshot).await;
    secrets::infer_calls(objects, snapshot);
    parts::infer_calls(objects, snapshot);
    snapshot.dependencies.sort();
    missing::describe(objects, authenticators, snapshot)
}

/// Adds the calls in a pod's own settings and in its ConfigMaps, and the signs that they give.
fn add_calls(
    objects: &Objects,
    record: &PodRecord,
    pod: &mut PodSnapshot,
    dependencies: &mut Dependencies,
) {
    let mut calls = record.settings.calls.clone();
    for ConfigMapUse { name, .. } in &record.config_maps {
        let all = objects.config_maps.as_ref();
        let Some(map) = all.and_then(|all| all.get(&format!("{}/{name}", record.namespace))) else {
            continue;
        };
        for (service, purpose) in &map.mentions {
            calls.push((service.clone(), *purpose, Evidence::ConfigMap(name.clone())));
        }
        pod.signs
            .extend(map.mentions_retries.then_some(Sign::Retries));
    }

    let mut forwarded = BTreeSet::new();
    for (service, purpose, _) in &calls {
        if pod.services.contains(service) {
            pod.signs.insert(Sign::NamesPeers);
        } else if *purpose != Purpose::Call {
            pod.signs.insert(Sign::Forwards);
            forwarded.insert((service, *purpose));
        }
    }
    for (service, _, evidence) in &calls {
        dependencies.add(pod, service, evidence);
    }
    if let [(service, Purpose::Upstream)] = Vec::from_iter(forwarded)[..] {
        dependencies.add(pod, service, &Evidence::OnlyUpstream);
    }
}
