//! Merges the user's patches into the generated kubeadm documents, which use the v1beta4 API.

use quorate_model::Role;
use serde_json::Value as Json;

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
            // An etcd machine's kubelet does not join the cluster.
            "InitConfiguration" | "JoinConfiguration" if role != Role::Etcd => {
                merge(document, user.node(role));
            }
            "ClusterConfiguration" => {
                merge(document, &user.cluster);
                // With external etcd, `etcd.local` applies to the etcd machines instead.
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

/// Serializes the documents as one YAML file.
pub(super) fn text(documents: &[Json]) -> Result<String> {
    let texts = documents.iter().map(serde_saphyr::to_string);
    Ok(texts
        .collect::<std::result::Result<Vec<_>, _>>()?
        .join("---\n"))
}

fn remove(mapping: &mut Json, field: &str) {
    if let Some(mapping) = mapping.as_object_mut() {
        mapping.remove(field);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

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
