//! Refuses rendered workloads that cannot work, before a machine starts.

use std::collections::BTreeSet;

use quorate_cluster::topology::manifest;
use quorate_model::problem::Problem;
use quorate_model::source::Placed;
use quorate_model::{
    Claim, ImageName, Object, Request, STORAGE_CLASS, Storage, Topology, WorkloadSource, exceeds,
};

use super::RenderedPart;

/// Parts of the names of provisioners that get their volumes from a cloud or a hypervisor.
const CLOUDS: [&str; 13] = [
    "kubernetes.io/aws-ebs",
    "kubernetes.io/azure-",
    "kubernetes.io/cinder",
    "kubernetes.io/gce-pd",
    "kubernetes.io/vsphere-volume",
    ".amazonaws.com",
    "csi.aws.com",
    "csi.azure.com",
    "csi.digitalocean.com",
    "csi.hetzner.cloud",
    "csi.openstack.org",
    "csi.storage.gke.io",
    "csi.vsphere.vmware.com",
];

/// Fails if two charts have the same release, or if `kubectl` would refuse the namespace of an
/// object.
pub(super) fn refuse_conflicts(parts: &[&RenderedPart]) -> Result<(), Problem> {
    let mut releases = BTreeSet::new();
    for RenderedPart { part, manifest, .. } in parts {
        let name = &part.name;
        if let WorkloadSource::Chart(chart) = &part.source {
            if !releases.insert((part.namespace(), &chart.release)) {
                return Err(Problem::new(
                    format!(
                        "{}: {name} is the second chart with the release `{}`",
                        part.place, chart.release
                    ),
                    "give it another name, with `{ chart: CHART, release: NAME }`",
                ));
            }
        } else if let Some(chosen) = &part.namespace
            && let Some((object, place)) = manifest
                .placed_objects()
                .find(|it| it.0.namespace != *chosen)
        {
            let place = part.locate(place);
            return Err(Problem::new(
                format!(
                    "{place}: {name} has {object}, but the workload chooses the namespace `{chosen}`"
                ),
                "remove `namespace` from the workload",
            ));
        }
    }
    Ok(())
}

/// Fails if a container requests more than any node has.
pub(super) fn refuse_large_requests(
    parts: &[&RenderedPart],
    topology: &Topology,
) -> Result<(), Problem> {
    for RenderedPart { part, manifest, .. } in parts {
        for Placed { value, place } in &manifest.requests {
            let Request { resource, amount } = value;
            let mut nodes = topology.nodes();
            if nodes.all(|node| exceeds(resource, amount, node.memory, node.cpus)) {
                let place = part.locate(place);
                return Err(Problem::new(
                    format!(
                        "{place}: {} requests `{resource}: {amount}`, which is more than any node has",
                        part.name
                    ),
                    "request less, or give a node more `memory` or `cpus` in the topology",
                ));
            }
        }
    }
    Ok(())
}

/// Fails if a claim would wait forever, because nothing can give it a volume.
pub(super) fn refuse_unmet_claims(parts: &[&RenderedPart]) -> Result<(), Problem> {
    if parts.iter().any(|it| it.is_command()) {
        return Ok(());
    }
    let mut storage = Storage::default();
    for rendered in parts {
        storage.append(rendered.manifest.storage.clone());
    }
    for RenderedPart { part, manifest, .. } in parts {
        for claim in &manifest.storage.claims {
            if let Some(Problem { what, fix }) = unmet(&claim.value, &storage) {
                let place = part.locate(&claim.place);
                let what = format!("{place}: {} claims a volume {what}", part.name);
                return Err(Problem::new(what, fix));
            }
        }
    }
    Ok(())
}

/// Why a claim gets no volume, in words that follow "claims a volume".
fn unmet(claim: &Claim, storage: &Storage) -> Option<Problem> {
    // The newest default wins, and Quorate's class comes before those of the workload.
    let default = storage.classes.iter().rfind(|it| it.is_default);
    let name = claim.class.as_deref().or(default.map(|it| &*it.name));
    let name = name.unwrap_or(STORAGE_CLASS);
    if storage.volumes.iter().any(|class| class == name) {
        return None;
    }
    let Some(class) = storage.classes.iter().find(|it| it.name == name) else {
        return match name {
            // An operator can create classes, and make one of them the default.
            _ if storage.may_provision => None,
            STORAGE_CLASS => claim.is_shared.then(|| {
                Problem::new(
                    "for several nodes, but each volume is on one node",
                    "write `accessModes: [ReadWriteOnce]`, or list a provisioner in `workload`",
                )
            }),
            _ => Some(Problem::new(
                format!("of the storage class `{name}`, which the cluster will not have"),
                "remove `storageClassName` to get a local volume, or list a provisioner in `workload`",
            )),
        };
    };
    let provisioner = &class.provisioner;
    let why = if CLOUDS.iter().any(|cloud| provisioner.contains(cloud)) {
        "needs your cloud"
    } else if storage.may_provision {
        return None;
    } else {
        "is not in the workload"
    };
    Some(Problem::new(
        format!("of the storage class `{name}`, whose provisioner `{provisioner}` {why}"),
        "remove this StorageClass and `storageClassName` to get a local volume",
    ))
}

/// Fails if an object has a kind that nothing before it can have defined.
pub(super) fn refuse_undefined_kinds(parts: &[&RenderedPart]) -> Result<(), Problem> {
    let mut defined: Vec<&(String, String)> = Vec::new();
    // An operator can define kinds when it starts.
    let mut has_operator = false;
    for rendered in parts {
        defined.extend(&rendered.manifest.defines);
        let is_undefined = |object: &Object| {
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
            .placed_objects()
            .filter(|it| !is_chart || it.0.is_custom());
        if let Some((object, place)) = objects.find(|it| is_undefined(it.0)) {
            let place = rendered.part.locate(place);
            let what = format!(
                "{place}: {} has {object}, but the cluster will have no such kind in {}",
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

/// A warning about the first container that can change the kernel.
pub(super) fn danger_to_host<'a>(
    parts: impl IntoIterator<Item = &'a RenderedPart>,
) -> Option<String> {
    parts.into_iter().find_map(|RenderedPart { part, manifest, .. }| {
        let Placed { value, place } = manifest.privileged.first()?;
        Some(format!(
            "{}: the container `{value}` is privileged, and these machines share the kernel of this host. \
             Quorate does not undo its changes, such as sysctls or BPF programs. Virtual machines are safer",
            part.locate(place)
        ))
    })
}

/// Fails if a pod asks for a capability that containers.rb.tmpl does not give to containers.
pub(super) fn refuse_missing_capabilities<'a>(
    parts: impl IntoIterator<Item = &'a RenderedPart>,
) -> Result<(), Problem> {
    const MISSING: [&str; 11] = [
        "BLOCK_SUSPEND",
        "BPF",
        "CHECKPOINT_RESTORE",
        "MAC_ADMIN",
        "MAC_OVERRIDE",
        "PERFMON",
        "SYS_MODULE",
        "SYS_RAWIO",
        "SYS_RESOURCE",
        "SYS_TIME",
        "WAKE_ALARM",
    ];
    for RenderedPart { part, manifest, .. } in parts {
        let mut added = manifest.capabilities.iter();
        if let Some(Placed { value, place }) = added.find(|it| MISSING.contains(&it.value.as_str()))
        {
            return Err(Problem::new(
                format!(
                    "{}: a pod with the capability {value} cannot start on machines that are containers",
                    part.locate(place)
                ),
                "remove it, write `privileged: true` to get all that the machine has, or use virtual machines",
            ));
        }
    }
    Ok(())
}

/// The images to download, each with the first place that names it. Fails if a pod could not get
/// its image.
pub(super) fn images(
    parts: &[&RenderedPart],
    is_on_machines: impl Fn(&ImageName) -> bool,
) -> Result<Vec<Placed<ImageName>>, Problem> {
    let mut names: Vec<Placed<ImageName>> = Vec::new();
    for RenderedPart { part, manifest, .. } in parts {
        let pulled = manifest.images.iter().map(|it| (it, true));
        let unpulled = manifest.unpulled_images.iter().map(|it| (it, false));
        for (Placed { value, place }, is_pulled) in pulled.chain(unpulled) {
            let place = part.locate(place);
            let refuse = |why: &str, fix: &str| {
                let what = format!("{place}: {} has the image `{value}`, {why}", part.name);
                Problem::new(what, fix)
            };
            let Some(name) = ImageName::parse(value) else {
                let fix = "write the image's name and tag";
                return Err(refuse("which is not a valid name", fix));
            };
            if is_on_machines(&name) {
                continue;
            }
            // Another pod may pull it, but not to every node.
            if !is_pulled {
                let fix =
                    "write `imagePullPolicy: IfNotPresent`: machines pull even those in `images`";
                return Err(refuse("which it must never pull", fix));
            }
            if names.iter().all(|it| it.value != name) {
                names.push(place.with(name));
            }
        }
    }
    Ok(names)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use quorate_cluster::topology::LoadOptions;
    use quorate_engine::scenario::load_topology;
    use quorate_model::WorkloadPart;
    use quorate_model::source::Source;

    use super::*;

    fn part(text: &str) -> RenderedPart {
        let manifest = manifest::rendered(text, None).unwrap();
        RenderedPart {
            part: WorkloadPart {
                name: "shop.yaml".to_owned(),
                source: WorkloadSource::Manifest(manifest.clone()),
                namespace: None,
                within: std::time::Duration::ZERO,
                place: Source::new(Path::new("topology.yaml"), "workload: shop").line(0),
            },
            manifest,
            identity: String::new(),
        }
    }

    #[test]
    fn only_containers_that_can_change_the_kernel_get_a_warning() {
        for (context, is_dangerous) in [
            ("privileged: true", true),
            ("capabilities: { add: [CHOWN, SYS_ADMIN] }", true),
            (
                "privileged: false, capabilities: { add: [NET_ADMIN], drop: [ALL] }",
                false,
            ),
        ] {
            let pod = part(&format!(
                "{{ apiVersion: v1, kind: Pod, metadata: {{ name: a }}, \
                    spec: {{ initContainers: [{{ name: b, securityContext: {{ {context} }} }}] }} }}"
            ));
            assert_eq!(danger_to_host([&pod]).is_some(), is_dangerous, "{context}");
            assert_eq!(
                refuse_missing_capabilities([&pod]).is_err(),
                context.contains("BPF"),
                "{context}"
            );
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
    fn a_container_must_fit_on_a_node() {
        let topology = load_topology(None, &LoadOptions::default()).unwrap();
        for (resources, fits) in [
            ("requests: { memory: 2Gi, cpu: 1500m }", true),
            ("requests: { memory: 3Gi }", false),
            ("requests: { cpu: 4 }", false),
            ("limits: { cpu: 4 }", false),
            ("limits: { cpu: 4 }, requests: { cpu: 1 }", true),
        ] {
            let pod = part(&format!(
                "{{ apiVersion: v1, kind: Pod, metadata: {{ name: a }}, \
                   spec: {{ containers: [{{ resources: {{ {resources} }} }}] }} }}"
            ));
            let result = refuse_large_requests(&[&pod], &topology);
            assert_eq!(result.is_ok(), fits, "{resources}");
        }
    }

    #[test]
    fn a_claim_is_refused_only_if_no_volume_can_fit() {
        let object = |kind: &str, rest: &str| {
            part(&format!(
                "{{ apiVersion: v1, kind: {kind}, metadata: {{ name: fast {rest} }}"
            ))
        };
        let cloud = object("StorageClass", "}, provisioner: ebs.csi.aws.com");
        let local = object("StorageClass", "}, provisioner: rancher.io/local-path");
        let default = object(
            "StorageClass",
            ", annotations: { storageclass.kubernetes.io/is-default-class: 'true' } }, provisioner: a",
        );
        let volume = object("PersistentVolume", "}, spec: { storageClassName: fast }");
        let role = |verb: &str| {
            let rule = format!("apiGroups: [''], resources: [persistentvolumes], verbs: [{verb}]");
            object("ClusterRole", &format!("}}, rules: [{{ {rule} }}]"))
        };
        let driver = role("create");
        let monitor = role("list");
        let custom = part("{ apiVersion: example.com/v1, kind: Widget, metadata: { name: a } }");
        let fast = "storageClassName: fast";
        for (spec, mut parts, reason) in [
            ("accessModes: [ReadWriteOnce]", vec![&cloud], None),
            ("storageClassName: standard", vec![&default], None),
            (
                "accessModes: [ReadWriteMany]",
                vec![],
                Some("several nodes"),
            ),
            ("", vec![&default], Some("not in the workload")),
            ("storageClassName: ''", vec![], Some("will not have")),
            (fast, vec![], Some("will not have")),
            (fast, vec![&custom, &monitor], Some("will not have")),
            (fast, vec![&driver], None),
            (fast, vec![&volume], None),
            (fast, vec![&local], Some("not in the workload")),
            (fast, vec![&local, &driver], None),
            (fast, vec![&cloud, &driver], Some("needs your cloud")),
        ] {
            let claim = object("PersistentVolumeClaim", &format!("}}, spec: {{ {spec} }}"));
            parts.push(&claim);
            match (refuse_unmet_claims(&parts), reason) {
                (Ok(()), None) => {}
                (Err(problem), Some(reason)) if problem.what.contains(reason) => {}
                (result, _) => panic!("{spec}: {result:?} instead of {reason:?}"),
            }
        }
    }

    #[test]
    fn a_refusal_names_the_line_of_a_manifest_or_else_that_of_the_workload() {
        let mut set = part(
            "apiVersion: apps/v1beta1\nkind: StatefulSet\nmetadata: { name: a }\nspec:\n  \
             volumeClaimTemplates: [spec: { storageClassName: a }]\n  containers: [image: A B]",
        );
        let places = |set: &RenderedPart| {
            let problems = [
                refuse_undefined_kinds(&[set]).unwrap_err(),
                refuse_unmet_claims(&[set]).unwrap_err(),
                images(&[set], |_| false).unwrap_err(),
            ];
            problems.map(|it| it.what.split(':').take(2).collect::<Vec<_>>().join(":"))
        };
        let lines = [2, 5, 6].map(|line| format!("the rendered manifest:{line}"));
        assert_eq!(places(&set), lines);
        set.part.source = WorkloadSource::Kustomization("shop".into());
        assert_eq!(places(&set), ["topology.yaml:1"; 3]);
    }

    #[test]
    fn an_image_that_is_never_pulled_must_be_on_the_machines() {
        let pod = |policy: &str| {
            part(&format!(
                "{{ apiVersion: v1, kind: Pod, metadata: {{ name: a }}, \
                   spec: {{ containers: [{{ image: shop, imagePullPolicy: {policy} }}] }} }}"
            ))
        };
        let always = pod("Always");
        let never = pod("Never");
        assert_eq!(images(&[&always, &always], |_| false).unwrap().len(), 1);
        assert!(images(&[&never], |_| true).unwrap().is_empty());
        let problem = images(&[&always, &never], |_| false).unwrap_err();
        assert!(problem.what.contains("must never pull"), "{problem}");
    }
}
