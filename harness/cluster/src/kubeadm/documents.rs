//! Puts the user's settings into kubeadm's documents, and writes them for one release of Kubernetes.
//! Until then, all documents have the form of v1beta4.

use quorate_model::{Kubeadm, Release, Role, merge_documents};
use serde_json::{Map, Value as Json, json};

use crate::provisioner::Result;

/// The fields that v1beta4 added, with the values that older versions always have.
const IMPLIED_BEFORE_V1BETA4: [(&str, &str); 3] = [
    ("encryptionAlgorithm", "RSA-2048"),
    ("certificateValidityPeriod", "8760h0m0s"),
    ("caCertificateValidityPeriod", "87600h0m0s"),
];

/// Reads Quorate's own documents, and adds the user's settings for a machine with this role.
/// `patches` is the folder that has the user's patches.
pub(super) fn merged(own: &str, user: &Kubeadm, role: Role, patches: &str) -> Result<Vec<Json>> {
    let mut documents: Vec<Json> = serde_saphyr::from_multiple(own)?;
    for document in &mut documents {
        match document["kind"].as_str().unwrap_or_default() {
            "InitConfiguration" | "JoinConfiguration" => {
                // The kubelet of an etcd machine is not in the cluster.
                if role != Role::Etcd {
                    merge_documents(document, user.node(role));
                }
                if role != Role::Worker && !user.patches.is_empty() {
                    document["patches"] = json!({ "directory": patches });
                }
            }
            "ClusterConfiguration" => {
                merge_documents(document, &user.cluster);
                if document["etcd"].get("external").is_some() {
                    remove(&mut document["etcd"], "local");
                }
            }
            "KubeletConfiguration" if role != Role::Etcd => {
                merge_documents(document, &user.kubelet);
            }
            "KubeProxyConfiguration" => merge_documents(document, &user.proxy),
            _ => {}
        }
    }
    Ok(documents)
}

/// The text of a file with these documents.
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

/// Converts a document to an older version. Fields that it cannot have stay, so that kubeadm
/// reports them.
fn downgrade(document: &mut Json, version: &str) {
    document["apiVersion"] = format!("kubeadm.k8s.io/{version}").into();
    for (field, implied) in IMPLIED_BEFORE_V1BETA4 {
        if document[field] == implied {
            remove(document, field);
        }
    }
    // Skipped phases do the same.
    remove(document, "proxy");
    if let Some(dns) = document.get_mut("dns") {
        remove(dns, "disabled");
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

/// A list of flags as a mapping. Flags that may be repeated also take values with commas.
fn by_name(flags: &Json) -> Map<String, Json> {
    let mut by_name = Map::new();
    for flag in flags.as_array().into_iter().flatten() {
        let [name, value] = ["name", "value"].map(|it| flag[it].as_str().unwrap_or_default());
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
