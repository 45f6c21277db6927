//! Compares the static pods that kubeadm writes without and with the user's patches. No program
//! can check a pod without starting it, so a patch may only change what is known to be harmless.

use std::collections::BTreeMap;
use std::path::Path;

use quorate_model::problem::Problem;
use quorate_model::{Program, quantity};
use serde_json::Value as Json;

use crate::provisioner::Result;

/// The programs that run in static pods.
pub(super) const PROGRAMS: [Program; 4] = [
    Program::ApiServer,
    Program::ControllerManager,
    Program::Scheduler,
    Program::Etcd,
];

/// The fields of a pod that a patch may change.
const POD: &str = "metadata.annotations metadata.labels spec.dnsConfig spec.dnsPolicy \
                   spec.enableServiceLinks spec.hostAliases spec.priority spec.priorityClassName \
                   spec.terminationGracePeriodSeconds spec.tolerations";
/// The same for its container.
const CONTAINER: &str = "env lifecycle resources terminationMessagePath terminationMessagePolicy \
                         securityContext.allowPrivilegeEscalation securityContext.capabilities \
                         securityContext.readOnlyRootFilesystem";
/// How the paths begin on which the programs answer probes.
const HEALTH: [&str; 3] = ["/health", "/livez", "/readyz"];

/// The manifest that a dry run has written for a program, somewhere in a folder.
pub(super) fn read(folder: &Path, program: Program) -> Result<Option<Json>> {
    let file = folder.join(format!("{program}.yaml"));
    if file.is_file() {
        return Ok(Some(serde_saphyr::from_str(&std::fs::read_to_string(
            file,
        )?)?));
    }
    for entry in folder.read_dir()? {
        let path = entry?.path();
        if path.is_dir()
            && !path.ends_with("patches")
            && let Some(pod) = read(&path, program)?
        {
            return Ok(Some(pod));
        }
    }
    Ok(None)
}

/// Why the patched pod of a program may not start.
pub(super) fn harm(program: Program, before: &Json, after: &Json) -> Option<Problem> {
    let mut containers = after["spec"]["containers"].as_array().into_iter().flatten();
    if let Some(other) = containers.find(|it| it["name"] != program.as_str()) {
        return Some(Problem::new(
            format!("a patch adds a container with the name {}", other["name"]),
            format!("write `name: {program}`, or remove this container"),
        ));
    }
    let old = fields(before);
    let new = fields(after);
    let mut changed = new
        .keys()
        .chain(old.keys())
        .filter(|it| old.get(*it) != new.get(*it));
    let is_harmful = |path: &&String| {
        !is_harmless(
            program,
            path,
            old.contains_key(*path),
            new.get(*path).copied(),
        )
    };
    if let Some(path) = changed.find(is_harmful) {
        return Some(Problem::new(
            format!("a patch changes `{path}`"),
            "remove this from the patch; flags belong in `extraArgs`, and volumes in `extraVolumes`",
        ));
    }
    let container = &after["spec"]["containers"][0];
    unknown_volume(after, container).or_else(|| low_limit(program, &container["resources"]))
}

/// The values in a pod, by their paths. An item of a list goes by its name, if it has one.
fn fields(pod: &Json) -> BTreeMap<String, &Json> {
    let mut fields = BTreeMap::new();
    let mut open = vec![(String::new(), pod)];
    while let Some((path, value)) = open.pop() {
        match value {
            Json::Null => {}
            Json::Object(entries) => {
                open.extend(
                    entries
                        .iter()
                        .map(|(key, it)| (format!("{path}.{key}"), it)),
                );
            }
            Json::Array(items) if items.iter().all(|it| it["name"].is_string()) => {
                let named = items
                    .iter()
                    .filter_map(|it| Some((it["name"].as_str()?, it)));
                open.extend(named.map(|(name, it)| (format!("{path}.{name}"), it)));
            }
            _ => _ = fields.insert(path.trim_start_matches('.').to_owned(), value),
        }
    }
    fields
}

/// Whether the pod still starts if a field gets this value, or loses its value.
fn is_harmless(program: Program, path: &str, existed: bool, value: Option<&Json>) -> bool {
    let is_in = |path: &str, fields: &str| {
        let mut rests = fields.split(' ').filter_map(|it| path.strip_prefix(it));
        rests.any(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    let Some(field) = path.strip_prefix(&format!("spec.containers.{program}.")) else {
        let is_new_folder = path.starts_with("spec.volumes.")
            && !existed
            && matches!(path.split('.').nth(3), Some("name" | "emptyDir"));
        // kubeadm finds the pod by these labels.
        let is_needed = is_in(path, "metadata.labels.component metadata.labels.tier");
        return is_new_folder || is_in(path, POD) && !is_needed;
    };
    if let Some((_, setting)) = field.split_once("Probe.") {
        let text = value.and_then(Json::as_str).unwrap_or_default();
        return value.is_none()
            || setting.ends_with("Seconds")
            || setting == "failureThreshold"
            || setting == "httpGet.path" && HEALTH.iter().any(|it| text.starts_with(it));
    }
    // A static pod cannot refer to objects of the API.
    let needs_api = field.contains(".secretKeyRef.") || field.contains(".configMapKeyRef.");
    is_in(field, CONTAINER) && !needs_api || is_in(field, "volumeMounts ports") && !existed
}

fn unknown_volume(pod: &Json, container: &Json) -> Option<Problem> {
    let volumes = pod["spec"]["volumes"].as_array()?;
    let mut mounts = container["volumeMounts"].as_array()?.iter();
    let mount = mounts.find(|mount| volumes.iter().all(|it| it["name"] != mount["name"]))?;
    Some(Problem::new(
        format!(
            "{} is in `volumeMounts`, but no volume has this name",
            mount["name"]
        ),
        "move the volume to `extraVolumes`, which also mounts it",
    ))
}

fn low_limit(program: Program, resources: &Json) -> Option<Problem> {
    let least_memory = match program {
        Program::ApiServer => "256Mi",
        _ => "64Mi",
    };
    let needs = [
        ("cpu", resources["requests"]["cpu"].as_str()),
        ("memory", resources["requests"]["memory"].as_str()),
        ("memory", Some(least_memory)),
    ];
    needs.into_iter().find_map(|(resource, needed)| {
        let needed = needed?;
        let limit = resources["limits"][resource].as_str()?;
        (quantity(limit, 0.0)? < quantity(needed, 0.0)?).then(|| {
            Problem::new(
                format!("`resources.limits.{resource}` is {limit}, but it needs {needed}"),
                format!("write at least {needed}"),
            )
        })
    })
}

#[cfg(test)]
mod tests {
    use quorate_model::merge_documents;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_patch_may_only_change_what_is_harmless() {
        let pod = |spec: &str, container: &str| {
            let mut own = json!({
                "name": "etcd",
                "command": ["etcd", "--name=a"],
                "resources": { "requests": { "cpu": "100m" } },
                "livenessProbe": { "httpGet": { "port": 2381 } },
            });
            let read = |text| serde_saphyr::from_str(&format!("{{ {text} }}")).unwrap();
            merge_documents(&mut own, &read(container));
            let mut whole = json!({ "containers": [own], "hostNetwork": true, "volumes": [] });
            merge_documents(&mut whole, &read(spec));
            json!({ "spec": whole })
        };
        let mount = "volumeMounts: [{ name: tmp, mountPath: /tmp }]";
        for (spec, container, reason) in [
            ("priority: 1", "env: [{ name: GOGC, value: '50' }]", None),
            ("", "livenessProbe: { failureThreshold: 20 }", None),
            ("", "resources: { limits: { cpu: '1', memory: 1Gi } }", None),
            ("volumes: [{ name: tmp, emptyDir: {} }]", mount, None),
            ("", mount, Some("no volume has this name")),
            (
                "volumes: [{ name: tmp, secret: { secretName: a } }]",
                mount,
                Some("secret"),
            ),
            ("hostNetwork: false", "", Some("spec.hostNetwork")),
            ("", "name: ectd", Some("adds a container")),
            ("", "command: [etcd]", Some("etcd.command")),
            ("", "securityContext: { runAsUser: 1 }", Some("runAsUser")),
            ("", "livenessProbe: { httpGet: { port: 1 } }", Some("port")),
            (
                "",
                "resources: { limits: { cpu: 50m } }",
                Some("needs 100m"),
            ),
            (
                "",
                "resources: { limits: { memory: 512m } }",
                Some("needs 64Mi"),
            ),
        ] {
            match (
                harm(Program::Etcd, &pod("", ""), &pod(spec, container)),
                reason,
            ) {
                (None, None) => {}
                (Some(problem), Some(reason)) if problem.what.contains(reason) => {}
                (found, _) => panic!("{spec} {container}: {found:?}"),
            }
        }
    }
}
