//! Workloads: the manifests, Kustomize directories, Helm charts and commands installed on a
//! cluster.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::named::named;
use crate::source::{Place, Placed};
use crate::{DEFAULT_NAMESPACE, Owner, OwnerKind, qualified_name};

/// The workload that a topology gets if it specifies none.
pub const DEFAULT_WORKLOAD: &str = "sh-cgi";

/// The only built-in workload that has a volume.
pub const DATABASE_WORKLOAD: &str = "redis";

/// The label of the cluster DNS pods, which is the same across Kubernetes distributions.
pub const DNS_LABEL: &str = "k8s-app=kube-dns";

/// The default StorageClass in clusters that Quorate builds.
pub const STORAGE_CLASS: &str = "standard";

/// The StorageClass whose volumes move between nodes, in clusters that Quorate builds.
pub const MOVABLE_STORAGE_CLASS: &str = "movable";

/// The applications that a topology or a scenario installs.
#[derive(Debug, Clone, Default)]
pub struct Workload {
    /// The parts, in installation order.
    pub parts: Vec<WorkloadPart>,
}

/// One entry under `workload`.
#[derive(Clone)]
pub struct WorkloadPart {
    /// The name shown in messages.
    pub name: String,
    /// The source of the part's objects.
    pub source: WorkloadSource,
    /// The namespace for the part's objects, if specified.
    pub namespace: Option<String>,
    /// The timeout for installing the part and for its pods to become ready.
    pub within: Duration,
    /// The position of the entry.
    pub place: Place,
}

/// Omits the position, because debug output is compared to decide if topologies can share a
/// cluster.
impl fmt::Debug for WorkloadPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WorkloadPart")
            .field("name", &self.name)
            .field("source", &self.source)
            .field("namespace", &self.namespace)
            .field("within", &self.within)
            .finish_non_exhaustive()
    }
}

/// The source of a workload part's objects.
#[derive(Debug, Clone)]
pub enum WorkloadSource {
    /// A built-in manifest, whose image is preloaded on every machine.
    Shipped(Manifest),
    /// A user-supplied manifest, or a directory of manifests.
    Manifest(Manifest),
    /// A directory with a `kustomization.yaml`.
    Kustomization(PathBuf),
    /// The URL of a manifest.
    Url(String),
    /// A Helm chart.
    Chart(Chart),
    /// Bash commands that run on the host.
    Command {
        /// The Bash script.
        command: String,
        /// The working directory.
        directory: PathBuf,
    },
}

/// A Helm chart with its settings.
#[derive(Debug, Clone)]
pub struct Chart {
    /// The chart argument to `helm install`: a path, a name in a repository, or a URL.
    pub reference: String,
    /// The name of the release.
    pub release: String,
    /// The URL of the chart repository.
    pub repo: Option<String>,
    /// The chart version.
    pub version: Option<String>,
    /// The values files.
    pub values: Vec<PathBuf>,
    /// Individual values, each with the Helm option that keeps its type, such as `--set-string`.
    pub set: Vec<(&'static str, String)>,
}

/// Kubernetes objects in YAML, with the facts that Quorate extracts from them.
#[derive(Debug, Clone, Default)]
pub struct Manifest {
    /// The YAML documents.
    pub text: String,
    /// The parsed objects, one per line, which are what Quorate installs.
    pub json: String,
    /// The objects that the documents define.
    pub objects: Vec<Object>,
    /// The position of each entry in `objects`.
    pub places: Vec<Place>,
    /// Related objects that Quorate does not wait for: Helm hooks, the PersistentVolumeClaims of
    /// StatefulSets, and Windows-only workloads.
    pub companions: Vec<Object>,
    /// The images that the containers pull.
    pub images: Vec<Placed<String>>,
    /// The images of containers with `imagePullPolicy: Never`.
    pub unpulled_images: Vec<Placed<String>>,
    /// The names of the containers with enough privileges to modify their node's kernel.
    pub privileged: Vec<Placed<String>>,
    /// The capabilities that unprivileged containers add, such as `NET_ADMIN`.
    pub capabilities: Vec<Placed<String>>,
    /// The ports of all Services that are not headless.
    pub ports: Vec<(Object, u16)>,
}

impl Manifest {
    /// Appends the documents of another manifest.
    pub fn append(&mut self, other: Self) {
        let Self {
            text,
            json,
            objects,
            places,
            companions,
            images,
            unpulled_images,
            privileged,
            capabilities,
            ports,
        } = other;
        if !self.text.is_empty() {
            self.text.push_str("\n---\n");
        }
        self.text.push_str(&text);
        self.json.push_str(&json);
        self.objects.extend(objects);
        self.places.extend(places);
        self.companions.extend(companions);
        self.images.extend(images);
        self.unpulled_images.extend(unpulled_images);
        self.privileged.extend(privileged);
        self.capabilities.extend(capabilities);
        self.ports.extend(ports);
    }
}

/// Identifies a Kubernetes object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Object {
    /// The API group and version, such as `apps/v1`.
    pub api_version: String,
    /// The kind, such as `Deployment`.
    pub kind: String,
    /// The namespace, which is ignored for cluster-scoped objects.
    pub namespace: String,
    /// The object's name.
    pub name: String,
}

impl Object {
    /// Identifies an object in the core API group, such as a Namespace or a Secret.
    pub fn core(kind: &str, namespace: &str, name: &str) -> Self {
        Self {
            api_version: "v1".to_owned(),
            kind: kind.to_owned(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        }
    }

    /// Returns the API group and version. The core group is the empty string.
    pub fn group_and_version(&self) -> (&str, &str) {
        self.api_version
            .split_once('/')
            .unwrap_or(("", &self.api_version))
    }

    /// Returns the object's [`qualified_name`].
    pub fn qualified_name(&self) -> String {
        qualified_name(&self.namespace, &self.name)
    }

    /// Returns true for a third-party custom resource, which is typically managed by an operator.
    pub fn is_custom(&self) -> bool {
        let (group, _) = self.group_and_version();
        group.contains('.') && !group.ends_with(".k8s.io")
    }

    /// Returns true for a pod, or for a built-in controller that starts pods.
    pub fn has_pods(&self) -> bool {
        let kinds = [
            "Deployment",
            "StatefulSet",
            "ReplicaSet",
            "DaemonSet",
            "Job",
            "ReplicationController",
            "Pod",
        ];
        !self.is_custom() && kinds.contains(&self.kind.as_str())
    }
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the {} `{}`", self.kind, self.qualified_name())
    }
}

impl WorkloadPart {
    /// Returns the manifest, unless obtaining it requires a download or an external command.
    pub fn manifest(&self) -> Option<&Manifest> {
        match &self.source {
            WorkloadSource::Shipped(manifest) | WorkloadSource::Manifest(manifest) => {
                Some(manifest)
            }
            _ => None,
        }
    }

    /// Returns the position to report for `place` in this part's manifest. For rendered and
    /// built-in manifests, which the user cannot open, this is the `workload` entry instead.
    pub fn locate<'a>(&'a self, place: &'a Place) -> &'a Place {
        match self.source {
            WorkloadSource::Manifest(_) => place,
            _ => &self.place,
        }
    }

    /// Returns the namespace for objects that specify none.
    pub fn namespace(&self) -> &str {
        self.namespace.as_deref().unwrap_or(DEFAULT_NAMESPACE)
    }

    /// Returns true for a built-in workload.
    pub fn is_shipped(&self) -> bool {
        matches!(self.source, WorkloadSource::Shipped(_))
    }
}

impl Workload {
    /// Returns true if the workload is just the default DaemonSet `sh-cgi`, which runs on every
    /// node.
    pub fn is_default(&self) -> bool {
        matches!(&self.parts[..], [part] if part.is_shipped() && part.name == DEFAULT_WORKLOAD)
    }

    /// Returns the objects that are known without downloading or rendering anything.
    pub fn objects(&self) -> impl Iterator<Item = &Object> {
        let manifests = self.parts.iter().filter_map(WorkloadPart::manifest);
        manifests.flat_map(|manifest| &manifest.objects)
    }

    /// Returns true if [`Self::objects`] may be incomplete, because of rendered parts or operators.
    pub fn has_unknown_objects(&self) -> bool {
        self.parts.iter().any(|part| part.manifest().is_none())
            || self.objects().any(Object::is_custom)
    }

    /// Returns the qualified names of the known objects of `kind`.
    pub fn names(&self, kind: &str) -> Vec<String> {
        let of_kind = self.objects().filter(|object| object.kind == kind);
        of_kind.map(Object::qualified_name).collect()
    }
}

impl fmt::Display for Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_default() {
            return write!(f, "DaemonSet {DEFAULT_WORKLOAD}");
        }
        if self.parts.is_empty() {
            return f.write_str("none");
        }
        let names: Vec<&str> = self.parts.iter().map(|part| part.name.as_str()).collect();
        f.write_str(&names.join(", "))
    }
}

named! {
    /// A kind of workload that has a replica count.
    pub enum Replicated {
        /// A Deployment, whose pods are interchangeable.
        Deployment = "Deployment",
        /// A StatefulSet, whose pods have stable names.
        StatefulSet = "StatefulSet",
    }
}

impl Replicated {
    /// Returns the workload of this kind that is called `NAME` or `NAMESPACE/NAME`.
    pub fn owner(self, name: &str) -> Owner {
        let kind = match self {
            Self::Deployment => OwnerKind::Deployment,
            Self::StatefulSet => OwnerKind::StatefulSet,
        };
        Owner::named(kind, name)
    }
}
