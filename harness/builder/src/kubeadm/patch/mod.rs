//! Parses `kubernetes.kubeadm`: patches for the kubeadm configuration that Quorate generates.
//!
//! Most fields are passed through uninterpreted, and kubeadm validates them later. This module only
//! rejects [`reserved`] fields and any external [`address`], and collects the [`files`] that the
//! patches refer to.

mod address;
mod files;
mod reserved;
#[cfg(test)]
mod tests;

use ipnet::Ipv4Net;
use quorate_model::KubernetesVersion;
use quorate_model::problem::Problem;
use quorate_model::text::quoted;
use quorate_syntax::{
    MapEntry, Node, Problems, Value, file, list, listed, network, text, text_schema, yaml,
};
use serde_json::{Map, Value as Json, json};

use super::documents::{is_flag_list, merge};
use crate::recipe::Kubeadm;

/// The kinds of document that can be patched. The first is the default.
const KINDS: [&str; 5] = [
    "ClusterConfiguration",
    "InitConfiguration",
    "JoinConfiguration",
    "KubeletConfiguration",
    "KubeProxyConfiguration",
];

/// The content of `kubernetes.kubeadm`.
#[derive(Debug, Default)]
pub(crate) struct Patches {
    pub(crate) kubeadm: Kubeadm,
    /// `kubernetesVersion`, which is the default for the topology's `version`.
    pub(crate) version: Option<KubernetesVersion>,
    /// `networking.podSubnet`, which is the default for the topology's `pod-subnet`.
    pub(crate) pod_subnet: Option<Ipv4Net>,
}

/// Accumulates patches, document by document.
struct Reader<'a> {
    patches: Patches,
    problems: &'a mut Problems,
}

pub(crate) fn schema() -> Json {
    let one = json!({ "anyOf": [text_schema(), { "type": "object" }] });
    json!({ "anyOf": [one, { "type": "array", "items": one }] })
}

/// Parses a file path, an inline document, or a list of these. Later documents take precedence.
pub(crate) fn decode(node: &Node, problems: &mut Problems) -> Option<Patches> {
    let mut documents = Vec::new();
    for node in node.items().unwrap_or(std::slice::from_ref(node)) {
        if let Value::Scalar(path) = &node.value {
            let path = node.place.source.directory().join(path);
            let source = file::read_named(&path, &node.place, "kubeadm file", problems)?;
            documents.extend(yaml::documents(&source, problems)?);
        } else {
            documents.push(node.clone());
        }
    }
    if documents.is_empty() {
        problems
            .error(&node.place, "this kubeadm configuration is empty")
            .fix("add a setting, or remove `kubeadm`");
    }
    let mut reader = Reader {
        patches: Patches::default(),
        problems,
    };
    for document in &documents {
        reader.document(document);
    }
    Some(reader.patches)
}

impl Reader<'_> {
    fn document(&mut self, document: &Node) {
        if document.entries().is_none() {
            document
                .expected("a kubeadm document", self.problems)
                .fix("write a mapping, such as `apiServer: { extraArgs: { v: 2 } }`");
            return;
        }
        let kind = document.get("kind");
        let name = kind.map_or(KINDS[0], |kind| kind.scalar().unwrap_or_default());
        if !KINDS.contains(&name) {
            self.problems
                .error(
                    &kind.unwrap_or(document).place,
                    format!("cannot patch a document of kind {}", quoted(name)),
                )
                .fix(format!("remove the document, or use {}", listed(KINDS)));
            return;
        }
        let patch = self.value(name, "", document);
        let kubeadm = &mut self.patches.kubeadm;
        let target = match name {
            "ClusterConfiguration" => &mut kubeadm.cluster,
            "KubeletConfiguration" => &mut kubeadm.kubelet,
            "KubeProxyConfiguration" => &mut kubeadm.proxy,
            "JoinConfiguration" if document.get("controlPlane").is_none() => &mut kubeadm.workers,
            _ => &mut kubeadm.masters,
        };
        merge(target, &patch);
    }

    /// Converts a value to JSON. `prefix` is its dotted path with a trailing dot, or empty for the
    /// document itself.
    fn value(&mut self, kind: &str, prefix: &str, node: &Node) -> Json {
        match &node.value {
            Value::Null => Json::Null,
            Value::Scalar(text) => typed_scalar(text, node.place.text() == text),
            Value::List(items) => items
                .iter()
                .map(|item| self.value(kind, prefix, item))
                .collect(),
            Value::Map(entries) => {
                let mut fields = Map::new();
                for entry in entries {
                    let path = format!("{prefix}{}", entry.key);
                    if let Some(value) = self.field(kind, &path, entry, node) {
                        fields.insert(entry.key.clone(), value);
                    }
                }
                fields.into()
            }
        }
    }

    /// Returns a field's value for the patch, or `None` if the field is empty, invalid, or applied
    /// through a topology setting instead.
    fn field(&mut self, kind: &str, path: &str, entry: &MapEntry, parent: &Node) -> Option<Json> {
        let node = &entry.value;
        if matches!(node.value, Value::Null) || reserved::check(kind, path, entry, self.problems) {
            return None;
        }
        match (kind, path) {
            (_, "apiVersion" | "kind") => {}
            ("ClusterConfiguration", "kubernetesVersion") => _ = self.kubernetes_version(node),
            ("ClusterConfiguration", "networking.podSubnet") => {
                self.patches.pod_subnet = network::decode(node, 24, self.problems);
            }
            ("ClusterConfiguration", "networking.serviceSubnet") => {
                return Some(network::decode(node, 28, self.problems)?.to_string().into());
            }
            ("InitConfiguration" | "JoinConfiguration", "skipPhases") => self.skip_phases(node),
            _ if is_flag_list(&entry.key) => return self.flags(path, node, parent),
            _ => {
                // The fields of a mapping are checked one by one.
                if node.entries().is_none() {
                    address::check_setting(&entry.key, node, self.problems)?;
                }
                return Some(self.value(kind, &format!("{path}."), node));
            }
        }
        None
    }

    /// Reads flags, written as a mapping (v1beta3) or a list (v1beta4), and returns the list form.
    fn flags(&mut self, path: &str, node: &Node, component: &Node) -> Option<Json> {
        let mut written = Vec::new();
        if let Some(entries) = node.entries() {
            written.extend(entries.iter().map(|flag| (flag.key.as_str(), &flag.value)));
        } else {
            for item in list(node, self.problems)? {
                match (item.get("name").and_then(Node::scalar), item.get("value")) {
                    (Some(name), Some(value)) => written.push((name, value)),
                    _ => {
                        item.expected("a flag with `name` and `value`", self.problems)
                            .fix("write it as `{ name: NAME, value: VALUE }`");
                    }
                }
            }
        }
        let mut flags = Vec::new();
        for (name, node) in written {
            let fix = "use a single value, and separate multiple items with commas";
            let Some(value) = node.parse("the value of a flag", fix, self.problems, Some) else {
                continue;
            };
            address::check_setting(name, node, self.problems);
            if files::is_upload(path, name, value) {
                let file = files::read_for_flag(name, node, component, self.problems);
                self.patches.kubeadm.files.extend(file);
            }
            flags.push(json!({ "name": name, "value": value }));
        }
        Some(flags.into())
    }

    /// Handles `skipPhases`, which Quorate's own `--skip-phases` flag would silently override. Only
    /// the kube-proxy phase can be skipped.
    fn skip_phases(&mut self, node: &Node) {
        for phase in list(node, self.problems).unwrap_or_default() {
            if phase.scalar() == Some("addon/kube-proxy") {
                let disabled = json!({ "proxy": { "disabled": true } });
                merge(&mut self.patches.kubeadm.cluster, &disabled);
            } else {
                self.problems
                    .error(&phase.place, "only `addon/kube-proxy` can be skipped")
                    .fix("remove this phase");
            }
        }
    }

    /// Parses a version such as `v1.33.4`, or a label such as `stable-1.33`. The value selects the
    /// software to install; kubeadm then receives the exact version that was installed.
    fn kubernetes_version(&mut self, node: &Node) -> Option<()> {
        let written = text(node, self.problems)?;
        if matches!(written, "stable" | "latest") {
            return None;
        }
        let version = ["v", "stable-", "latest-"]
            .into_iter()
            .find_map(|prefix| written.strip_prefix(prefix))
            .unwrap_or(written);
        // Strip vendor build metadata, as in `1.33.4+vendor.1`.
        let version = version.split('+').next()?;
        match version.parse::<KubernetesVersion>() {
            Ok(version) => self.patches.version = Some(version),
            Err(Problem { message: what, fix }) => {
                self.problems
                    .error(&node.place, what)
                    .fix(format!("remove `kubernetesVersion`, or {fix}"));
            }
        }
        Some(())
    }
}

/// Converts a scalar to the type that kubeadm's YAML 1.1 parser would infer.
fn typed_scalar(text: &str, is_unquoted: bool) -> Json {
    if !is_unquoted {
        return text.into();
    }
    match text.to_lowercase().as_str() {
        "true" | "yes" | "on" => true.into(),
        "false" | "no" | "off" => false.into(),
        _ => text.parse().map_or_else(|_| text.into(), Json::Number),
    }
}
