//! The fields that a patch cannot change, because they describe the machines or because Quorate
//! depends on their value.

use quorate_syntax::{MapEntry, Problems, Value};

/// A dotted field path, and the value that a patch may still set because Quorate uses it too.
type Reserved = (&'static str, Option<&'static str>);

const CLUSTER_FIELDS: &[Reserved] = &[
    ("certificatesDir", Some("/etc/kubernetes/pki")),
    ("controlPlaneEndpoint", None),
    ("dns.disabled", Some("false")),
    ("dns.imageRepository", None),
    ("dns.imageTag", None),
    ("etcd.external", None),
    ("etcd.local.dataDir", Some("/var/lib/etcd")),
    ("etcd.local.imageRepository", None),
    ("etcd.local.imageTag", None),
    ("imageRepository", Some("registry.k8s.io")),
];

/// The fields of an InitConfiguration or a JoinConfiguration.
const NODE_FIELDS: &[Reserved] = &[
    ("bootstrapTokens", None),
    ("certificateKey", None),
    ("controlPlane", None),
    ("discovery", None),
    ("localAPIEndpoint", None),
    ("nodeRegistration.criSocket", None),
    ("nodeRegistration.name", None),
    ("nodeRegistration.taints", None),
    ("patches", None),
];

/// The cgroup driver must match containerd's, which depends on the host.
const KUBELET_FIELDS: &[Reserved] = &[("cgroupDriver", None)];

/// Quorate's kube-proxy image only contains the tools for iptables mode.
const PROXY_FIELDS: &[Reserved] = &[("mode", Some("iptables"))];

/// Returns whether the field at `path` is reserved, and reports an error if the patch changes it.
pub(super) fn check(kind: &str, path: &str, field: &MapEntry, problems: &mut Problems) -> bool {
    let reserved = match kind {
        "ClusterConfiguration" => CLUSTER_FIELDS,
        "KubeletConfiguration" => KUBELET_FIELDS,
        "KubeProxyConfiguration" => PROXY_FIELDS,
        _ => NODE_FIELDS,
    };
    let Some((_, accepted)) = reserved.iter().find(|(name, _)| *name == path) else {
        return false;
    };
    let changes_nothing = match &field.value.value {
        Value::Null => true,
        Value::Scalar(text) => text.is_empty() || *accepted == Some(text.as_str()),
        Value::List(items) => items.is_empty(),
        Value::Map(entries) => entries.is_empty(),
    };
    if !changes_nothing {
        let fix = match path {
            "etcd.external" => {
                "remove this field. To test external etcd, use `extends: external-etcd`"
            }
            "nodeRegistration.taints" => {
                "remove this field, and set `taints` on machines in the topology"
            }
            "controlPlane" => "write `controlPlane: {}`, which applies the document to masters",
            _ => "remove this field",
        };
        problems
            .error(
                &field.place,
                format!("Quorate manages `{path}`, so a patch cannot change it"),
            )
            .fix(fix);
    }
    true
}
