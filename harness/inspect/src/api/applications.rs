//! Combines the settings of all pods into the dependencies and singletons of their workloads.

use quorate_model::event::names::NEEDS;
use quorate_model::gap::Gap;
use quorate_model::snapshot::{Evidence, Singleton, Snapshot};

use super::Objects;
use super::pods::ConfigMapUse;
use crate::dependencies::Dependencies;

/// Returns the dependencies in the pods' settings, and adds the singletons to `snapshot`.
pub(crate) fn describe(objects: &Objects, snapshot: &mut Snapshot) -> Dependencies {
    let mut dependencies = Dependencies::default();
    snapshot
        .singletons
        .extend(objects.singletons.iter().cloned());
    for (record, pod) in objects.pods.iter().zip(&snapshot.pods) {
        let Some(owner) = &pod.owner else { continue };
        let settings = &record.settings;
        for (service, evidence) in &settings.calls {
            dependencies.add(pod, service, evidence);
        }
        for ConfigMapUse { name, .. } in &record.config_maps {
            let mentioned = objects
                .config_maps
                .iter()
                .filter_map(|all| all.get(&format!("{}/{name}", record.namespace)));
            for service in mentioned.flatten() {
                dependencies.add(pod, service, &Evidence::ConfigMap(name.clone()));
            }
        }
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
