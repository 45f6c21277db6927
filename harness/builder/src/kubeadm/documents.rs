//! Merges the user's patches into the generated kubeadm documents, and serializes the result for one
//! release of Kubernetes. Until then, all documents have the shape of v1beta4.

use quorate_model::{Release, Role};
use serde_json::{Map, Value as Json, json};

use crate::provisioner::Result;
use crate::recipe::Kubeadm;

/// Merges `patch` into `base`. Mappings are merged by key and `extraArgs` lists by name. Any other
/// value, including any other list, is replaced. A `null` patch changes nothing.
pub(super) fn merge(base: &mut Json, patch: &Json) {
    let Json::Object(entries) = patch else {
        if !patch.is_null() {
            base.clone_from(patch);
        }
        return;
    };
    if !base.is_object() {
        base.clone_from(patch);
        return;
    }
    for (key, value) in entries {
        match (&mut base[key], value) {
            (Json::Array(old_flags), Json::Array(new_flags)) if is_flag_list(key) => {
                old_flags.retain(|old| new_flags.iter().all(|new| new["name"] != old["name"]));
                old_flags.extend_from_slice(new_flags);
            }
            (old, _) => merge(old, value),
        }
    }
}

/// Whether a field with this name holds command-line flags.
pub(super) fn is_flag_list(key: &str) -> bool {
    matches!(key, "extraArgs" | "kubeletExtraArgs")
}

/// Parses the `generated` YAML documents and applies the user's patches for a machine with this
/// role.
pub(super) fn patched(generated: &str, user: &Kubeadm, role: Role) -> Result<Vec<Json>> {
    let mut documents: Vec<Json> = serde_saphyr::from_multiple(generated)?;
    for document in &mut documents {
        match document["kind"].as_str().unwrap_or_default() {
            "InitConfiguration" | "JoinConfiguration" => {
                // The kubelet of an etcd machine is not in the cluster.
                if role != Role::Etcd {
                    merge(document, user.node(role));
                }
            }
            "ClusterConfiguration" => {
                merge(document, &user.cluster);
                // `etcd.local` then applies to the etcd machines instead.
                if document["etcd"].get("external").is_some() {
                    remove(&mut document["etcd"], "local");
                }
            }
            "KubeletConfiguration" if role != Role::Etcd => merge(document, &user.kubelet),
            "KubeProxyConfiguration" => merge(document, &user.proxy),
            _ => {}
        }
    }
    Ok(documents)
}

/// Serializes the documents as one YAML file, in the API version that the release reads.
pub(super) fn text(mut documents: Vec<Json>, release: &Release) -> Result<String> {
    if release.kubeadm_api != "v1beta4" {
        let own = |document: &&mut Json| document["apiVersion"] == "kubeadm.k8s.io/v1beta4";
        for document in documents.iter_mut().filter(own) {
            downgrade(document, release.kubeadm_api);
        }
    }
    let texts = documents.iter().map(serde_saphyr::to_string);
    Ok(texts
        .collect::<std::result::Result<Vec<_>, _>>()?
        .join("---\n"))
}

/// Converts a document to v1beta3. Fields that only v1beta4 has stay, so that kubeadm reports them.
fn downgrade(document: &mut Json, version: &str) {
    document["apiVersion"] = format!("kubeadm.k8s.io/{version}").into();
    // `--skip-phases` has the same effect.
    if document["proxy"] == json!({ "disabled": true }) {
        remove(document, "proxy");
    }
    for list in [
        "/apiServer/extraArgs",
        "/controllerManager/extraArgs",
        "/scheduler/extraArgs",
        "/etcd/local/extraArgs",
        "/nodeRegistration/kubeletExtraArgs",
    ] {
        if let Some(flags) = document.pointer_mut(list) {
            *flags = by_name(flags).into();
        }
    }
}

/// Converts a list of flags to a mapping. The values of a repeated flag are joined with commas.
fn by_name(flags: &Json) -> Map<String, Json> {
    let mut by_name = Map::new();
    for flag in flags.as_array().into_iter().flatten() {
        let [name, value] = ["name", "value"].map(|key| flag[key].as_str().unwrap_or_default());
        let value = match by_name.get(name).and_then(Json::as_str) {
            Some(earlier) => format!("{earlier},{value}"),
            None => value.to_owned(),
        };
        by_name.insert(name.to_owned(), value.into());
    }
    by_name
}

fn remove(mapping: &mut Json, field: &str) {
    if let Some(mapping) = mapping.as_object_mut() {
        mapping.remove(field);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merge_combines_flags_by_name_and_replaces_other_lists() {
        let flag = |name, value| json!({ "name": name, "value": value });
        let mut base = json!({ "extraArgs": [flag("a", 1), flag("b", 2)], "list": [1], "own": 1 });
        let patch = json!({ "extraArgs": [flag("b", 3), flag("b", 4)], "list": [2] });
        merge(&mut base, &patch);
        let flags = [flag("a", 1), flag("b", 3), flag("b", 4)];
        assert_eq!(base, json!({ "extraArgs": flags, "list": [2], "own": 1 }));
    }
}
