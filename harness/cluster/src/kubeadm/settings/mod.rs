//! Reads the user's kubeadm configuration. Each setting is taken, replaced, left out or refused, so
//! that the cluster behaves like the user's own and never contacts its machines.
//!
//! [`fields`] and [`flags`] say what happens to which setting, and [`walk`] does it. Whether a
//! release of Kubernetes knows a setting is for its own programs to say, before machines start.

mod address;
mod fields;
mod files;
mod flags;
mod rule;
#[cfg(test)]
mod tests;
mod timing;
mod versions;
mod walk;

use fields::DocumentKind;
use ipnet::Ipv4Net;
use quorate_model::source::Place;
use quorate_model::text::quoted;
use quorate_model::{Adaptation, Kubeadm, Program, Treatment, WrittenSetting, merge_documents};
use quorate_syntax::{Node, Problems, Value, file, text_schema, yaml};
use rule::Rule;
pub(crate) use rule::RuleContext;
use serde_json::{Value as Json, json};

use crate::foreign;

/// The versions of kubeadm's own documents that have the same fields, apart from additions.
const VERSIONS: [&str; 4] = ["v1beta1", "v1beta2", "v1beta3", "v1beta4"];

/// What a kubeadm configuration says.
#[derive(Debug, Default)]
pub(crate) struct Configuration {
    pub(crate) kubeadm: Kubeadm,
    pub(crate) pod_subnet: Option<Ipv4Net>,
    pub(crate) adaptations: Vec<Adaptation>,
}

/// Collects a configuration from its documents.
struct Reader<'a> {
    surroundings: &'a RuleContext,
    found: Configuration,
    /// They win over all documents.
    kubelet_patches: Json,
    problems: &'a mut Problems,
}

pub(crate) fn schema() -> Json {
    let one = json!({ "anyOf": [text_schema(), { "type": "object" }] });
    json!({ "anyOf": [one, { "type": "array", "items": one }] })
}

/// Reads the path of a file, one document, or a list of these.
pub(crate) fn decode(
    node: &Node,
    surroundings: &RuleContext,
    problems: &mut Problems,
) -> Option<Configuration> {
    let mut documents = Vec::new();
    for node in node.items().unwrap_or(std::slice::from_ref(node)) {
        if let Value::Scalar(path) = &node.value {
            let path = node.place.source.folder().join(path);
            let source = file::read_named(&path, &node.place, "kubeadm file", problems)?;
            foreign::refuse(&source, problems)?;
            documents.extend(yaml::documents(&source, problems)?);
        } else {
            documents.push(node.clone());
        }
    }
    if documents.is_empty() {
        problems
            .error(&node.place, "this kubeadm configuration is empty")
            .fix("name the file that you give to `kubeadm init --config`");
    }
    let mut reader = Reader {
        surroundings,
        found: Configuration::default(),
        kubelet_patches: Json::Null,
        problems,
    };
    for document in &documents {
        reader.document(document);
    }
    let mut found = reader.found;
    merge_documents(&mut found.kubeadm.kubelet, &reader.kubelet_patches);
    timing::check(&found.kubeadm, problems);
    let own_file = documents.first()?.place.source.path.display().to_string();
    let order = |it: &Adaptation| (it.file != own_file, it.file.clone(), it.line);
    found.adaptations.sort_by_cached_key(order);
    Some(found)
}

impl Reader<'_> {
    fn document(&mut self, document: &Node) {
        let Some(kind) = self.kind(document) else {
            return;
        };
        let taken = self.fields(kind, document);
        let kubeadm = &mut self.found.kubeadm;
        let target = match kind {
            DocumentKind::Cluster | DocumentKind::Unnamed => &mut kubeadm.cluster,
            DocumentKind::Kubelet => &mut kubeadm.kubelet,
            DocumentKind::Proxy => &mut kubeadm.proxy,
            DocumentKind::Join if document.get("controlPlane").is_none() => &mut kubeadm.workers,
            DocumentKind::Init | DocumentKind::Join => &mut kubeadm.masters,
        };
        merge_documents(target, &taken);
    }

    /// The kind of a document, if Quorate uses it.
    fn kind(&mut self, document: &Node) -> Option<DocumentKind> {
        if document.entries().is_none() {
            document
                .expected("a document of kubeadm", self.problems)
                .fix("write a mapping, such as `apiServer: { extraArgs: { v: 2 } }`");
            return None;
        }
        let Some(named) = document.get("kind") else {
            return self.unnamed(document);
        };
        let kind = match named.scalar().unwrap_or_default() {
            "ClusterConfiguration" => DocumentKind::Cluster,
            "InitConfiguration" => DocumentKind::Init,
            "JoinConfiguration" => DocumentKind::Join,
            "KubeletConfiguration" => return Some(DocumentKind::Kubelet),
            "KubeProxyConfiguration" => return Some(DocumentKind::Proxy),
            name @ ("UpgradeConfiguration" | "ResetConfiguration" | "ClusterStatus") => {
                let why = Treatment::left_out("it does not say how the cluster is built");
                self.note(&named.place, name, why);
                return None;
            }
            // The name in kubeadm 1.11 and older.
            "MasterConfiguration" => {
                let problem = "this file is for kubeadm 1.11 or older";
                let fix = "copy its settings into a `ClusterConfiguration`, such as \
                           `apiServerExtraArgs` into `apiServer: { extraArgs: {} }`";
                self.refuse(&named.place, problem, fix);
                return None;
            }
            other => {
                let problem = format!("{} is not a document of kubeadm", quoted(other));
                let fix = "remove it. To get the configuration of a cluster, run `kubectl -n kube-system \
                           get configmap kubeadm-config -o 'jsonpath={.data.ClusterConfiguration}'`";
                self.refuse(&named.place, problem, fix);
                return None;
            }
        };
        let Some(api) = document.get("apiVersion") else {
            return Some(kind);
        };
        let version = api
            .scalar()
            .and_then(|it| it.strip_prefix("kubeadm.k8s.io/"));
        if version.is_some_and(|version| VERSIONS.contains(&version)) {
            return Some(kind);
        }
        let problem = format!("Quorate cannot read the version {}", api.describe());
        let fix = "convert the file to `kubeadm.k8s.io/v1beta4` with `kubeadm config migrate`";
        self.refuse(&api.place, problem, fix);
        None
    }

    /// The kind of a document that names none. Several unknown fields get one error: the document
    /// is probably for another program.
    fn unnamed(&mut self, document: &Node) -> Option<DocumentKind> {
        let kind = DocumentKind::Unnamed;
        let unknown = document.entries()?.iter().filter(|it| {
            it.key != "apiVersion"
                && kind.section(&it.key).is_none()
                && kind.rule(&it.key, "", self.surroundings) == Rule::Unknown
        });
        let [first, second] = unknown.take(2).collect::<Vec<_>>()[..] else {
            return Some(kind);
        };
        let problem = format!(
            "this is not a ClusterConfiguration of kubeadm: it has fields such as {} and {}",
            quoted(&first.key),
            quoted(&second.key)
        );
        let fix = "name the file that you give to `kubeadm init --config`, or add the `kind` of this document";
        self.refuse(&first.place, problem, fix);
        None
    }

    /// Records what became of a setting.
    fn note(&mut self, place: &Place, setting: &str, treatment: Treatment) {
        let adaptation = Adaptation::new(place, setting, treatment);
        self.found.adaptations.push(adaptation);
    }

    /// Remembers where a setting that a program will read is written.
    fn remember(&mut self, program: Program, words: String, place: &Place) {
        self.found.kubeadm.settings.push(WrittenSetting {
            program,
            words,
            place: place.clone(),
        });
    }

    fn refuse(&mut self, place: &Place, problem: impl Into<String>, fix: impl Into<String>) {
        self.problems.error(place, problem).fix(fix);
    }
}
