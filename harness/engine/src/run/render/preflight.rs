//! Refuses rendered workloads that cannot work, before a machine starts.

use std::collections::BTreeSet;

use super::Rendered;
use crate::model::{Object, STORAGE_CLASS, WorkloadSource};
use crate::problem::Problem;
use crate::scenario::manifest;

/// Fails if two charts have the same release, or if `kubectl` would refuse the namespace of an
/// object.
pub(super) fn refuse_conflicts(parts: &[&Rendered]) -> Result<(), Problem> {
    let mut releases = BTreeSet::new();
    for Rendered { part, manifest, .. } in parts {
        let name = &part.name;
        if let WorkloadSource::Chart(chart) = &part.source {
            if !releases.insert((part.namespace(), &chart.release)) {
                return Err(Problem::new(
                    format!(
                        "{name} is the second chart with the release `{}`",
                        chart.release
                    ),
                    "give it another name, with `{ chart: CHART, release: NAME }`",
                ));
            }
        } else if let Some(chosen) = &part.namespace
            && let Some(object) = manifest.objects.iter().find(|it| it.namespace != *chosen)
        {
            return Err(Problem::new(
                format!("{name} has {object}, but the workload chooses the namespace `{chosen}`"),
                "remove `namespace` from the workload",
            ));
        }
    }
    Ok(())
}

/// Fails if a claim would wait forever, because only Quorate's volumes exist and they do not fit.
pub(super) fn refuse_unmet_claims(parts: &[&Rendered]) -> Result<(), Problem> {
    let is_storage = |it: &Object| matches!(it.kind.as_str(), "StorageClass" | "PersistentVolume");
    let may_bring_storage =
        |it: &&Rendered| it.has_unknown_pods() || it.manifest.objects.iter().any(is_storage);
    if parts.iter().any(may_bring_storage) {
        return Ok(());
    }
    for Rendered { part, manifest, .. } in parts {
        let name = &part.name;
        if let Some(class) = manifest
            .claimed_classes
            .iter()
            .find(|it| *it != STORAGE_CLASS)
        {
            return Err(Problem::new(
                format!(
                    "{name} claims a volume of the storage class `{class}`, which the cluster will not have"
                ),
                "remove `storageClassName` to get a local volume, or list a provisioner in `workload`",
            ));
        }
        if manifest.shares_volume {
            return Err(Problem::new(
                format!("{name} claims a volume for several nodes, but each volume is on one node"),
                "write `accessModes: [ReadWriteOnce]`, or list a provisioner in `workload`",
            ));
        }
    }
    Ok(())
}

/// Fails if an object has a kind that nothing before it can have defined.
pub(super) fn refuse_undefined_kinds(parts: &[&Rendered]) -> Result<(), Problem> {
    let mut defined: Vec<&(String, String)> = Vec::new();
    // An operator can define kinds when it starts.
    let mut has_operator = false;
    for rendered in parts {
        defined.extend(&rendered.manifest.defines);
        let is_undefined = |object: &&Object| {
            let (group, version) = object.group_and_version();
            let may_exist = object.is_custom() && has_operator
                || version.contains("alpha") && !object.is_custom();
            !manifest::is_built_in(object)
                && !may_exist
                && !defined
                    .iter()
                    .any(|it| it.0 == group && it.1 == object.kind)
        };
        // Helm chooses versions by what the cluster has.
        let is_chart = matches!(rendered.part.source, WorkloadSource::Chart(_));
        let mut objects = rendered
            .manifest
            .objects
            .iter()
            .filter(|it| !is_chart || it.is_custom());
        if let Some(object) = objects.find(is_undefined) {
            let what = format!(
                "{} has {object}, but the cluster will have no such kind in {}",
                rendered.part.name, object.api_version
            );
            let fix = "list its CustomResourceDefinition or its operator before it in `workload`, \
                       or correct its `apiVersion`";
            return Err(Problem::new(what, fix));
        }
        if rendered.is_command() {
            return Ok(());
        }
        has_operator |=
            !rendered.part.is_shipped() && rendered.manifest.objects.iter().any(Object::has_pods);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::WorkloadPart;

    fn part(text: &str) -> Rendered {
        let manifest = manifest::rendered(text, None).unwrap();
        Rendered {
            part: WorkloadPart {
                name: "shop.yaml".to_owned(),
                source: WorkloadSource::Manifest(manifest.clone()),
                namespace: None,
                within: std::time::Duration::ZERO,
            },
            manifest,
            identity: String::new(),
        }
    }

    #[test]
    fn a_kind_is_refused_only_if_nothing_can_define_it() {
        let widget = part("{ apiVersion: example.com/v1, kind: Widget, metadata: { name: a } }");
        let old = part(
            "{ apiVersion: policy/v1beta1, kind: PodDisruptionBudget, metadata: { name: a } }",
        );
        let operator = part("{ apiVersion: apps/v1, kind: Deployment, metadata: { name: a } }");
        let definition = part(
            "{ apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: { name: a }, \
               spec: { group: example.com, names: { kind: Widget } } }",
        );
        for (parts, is_refused) in [
            (vec![&widget], true),
            (vec![&widget, &definition], true),
            (vec![&definition, &widget], false),
            (vec![&operator, &widget], false),
            (vec![&operator, &old], true),
        ] {
            let result = refuse_undefined_kinds(&parts);
            assert_eq!(result.is_err(), is_refused, "{result:?}");
        }
    }

    #[test]
    fn a_claim_is_refused_only_if_no_volume_can_fit() {
        let claim = |spec: &str| {
            part(&format!(
                "{{ apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{ name: a }}, spec: {{ {spec} }} }}"
            ))
        };
        let class =
            part("{ apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: { name: gp2 } }");
        for (spec, is_refused) in [
            ("accessModes: [ReadWriteOnce]", false),
            ("storageClassName: standard", false),
            ("storageClassName: gp2", true),
            ("accessModes: [ReadWriteMany]", true),
        ] {
            let claim = claim(spec);
            assert_eq!(
                refuse_unmet_claims(&[&claim]).is_err(),
                is_refused,
                "{spec}"
            );
            assert_eq!(refuse_unmet_claims(&[&class, &claim]), Ok(()), "{spec}");
        }
    }
}
