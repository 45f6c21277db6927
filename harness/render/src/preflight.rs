//! Rejects rendered workloads that cannot work, before any machine starts.

use quorate_model::ImageName;
use quorate_model::problem::Problem;
use quorate_model::source::Placed;

use super::RenderedPart;

/// Returns a warning about the first container that could modify the host's kernel.
pub(super) fn host_risk<'a>(parts: impl IntoIterator<Item = &'a RenderedPart>) -> Option<String> {
    parts
        .into_iter()
        .find_map(|RenderedPart { part, manifest, .. }| {
            let Placed { value, place } = manifest.privileged.first()?;
            Some(format!(
                "{}: the container `{value}` is privileged, and these machines share the host's \
                 kernel. Its sysctls apply only if they are specific to the pod, and Quorate does not \
                 undo its other changes, such as BPF programs. Virtual machines are safer",
                part.locate(place)
            ))
        })
}

/// Fails if a pod requests a capability that `containers.rb.tmpl` does not grant to machines.
pub(super) fn reject_missing_capabilities<'a>(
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
        if let Some(Placed { value, place }) =
            added.find(|capability| MISSING.contains(&capability.value.as_str()))
        {
            return Err(Problem::new(
                format!(
                    "{}: a pod with the capability {value} cannot start on machines that are containers",
                    part.locate(place)
                ),
                "remove the capability, set `privileged: true` to get all of the machine's \
                 capabilities, or use virtual machines",
            ));
        }
    }
    Ok(())
}

/// Returns the images to download, each with the location of its first use. Fails if a pod would be
/// unable to get its image.
pub(super) fn images(
    parts: &[&RenderedPart],
    is_on_machines: impl Fn(&ImageName) -> bool,
) -> Result<Vec<Placed<ImageName>>, Problem> {
    let mut names: Vec<Placed<ImageName>> = Vec::new();
    for RenderedPart { part, manifest, .. } in parts {
        let pulled = manifest.images.iter().map(|image| (image, true));
        let unpulled = manifest.unpulled_images.iter().map(|image| (image, false));
        for (Placed { value, place }, is_pulled) in pulled.chain(unpulled) {
            let place = part.locate(place);
            let refuse = |why: &str, fix: &str| {
                let what = format!("{place}: {} has the image `{value}`, {why}", part.name);
                Problem::new(what, fix)
            };
            let Some(name) = ImageName::parse(value) else {
                let fix = "write the image as NAME:TAG";
                return Err(refuse("which is not a valid name", fix));
            };
            if is_on_machines(&name) {
                continue;
            }
            // Even if another pod pulls this image, it may not reach every node.
            if !is_pulled {
                let fix = "set `imagePullPolicy: IfNotPresent`. Nodes must pull every image, \
                           including those listed in `images`";
                return Err(refuse("but its pull policy is `Never`", fix));
            }
            if names.iter().all(|known| known.value != name) {
                names.push(place.with(name));
            }
        }
    }
    Ok(names)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use quorate_model::WorkloadPart;
    use quorate_model::source::Source;
    use quorate_syntax::workload::manifest;

    use quorate_model::WorkloadSource;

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
    fn host_risk_warns_only_about_kernel_access() {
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
            assert_eq!(host_risk([&pod]).is_some(), is_dangerous, "{context}");
            assert_eq!(
                reject_missing_capabilities([&pod]).is_err(),
                context.contains("BPF"),
                "{context}"
            );
        }
    }

    #[test]
    fn images_error_points_to_the_manifest_or_workload_line() {
        let mut set = part(
            "apiVersion: apps/v1\nkind: StatefulSet\nmetadata: { name: a }\nspec:\n  containers: [image: A B]",
        );
        let error = |set: &RenderedPart| images(&[set], |_| false).unwrap_err().message;
        assert!(error(&set).contains(":5:"));
        set.part.source = WorkloadSource::Kustomization("shop".into());
        assert!(error(&set).starts_with("topology.yaml:1:"));
    }

    #[test]
    fn images_rejects_never_pulled_images_missing_from_machines() {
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
        insta::assert_snapshot!(problem, @"
        the rendered manifest:1:83: shop.yaml has the image `shop`, but its pull policy is `Never`
          fix: set `imagePullPolicy: IfNotPresent`. Nodes must pull every image, including those listed in `images`
        ");
    }
}
