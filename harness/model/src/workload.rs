//! What runs on a cluster besides Kubernetes: manifests, Kustomize directories, Helm charts and
//! commands.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::named::named;
use crate::source::{Place, Placed};

/// The name of the workload that a topology has unless it names one.
pub const DEFAULT_WORKLOAD: &str = "sh-cgi";

/// The namespace of objects that name none.
pub const DEFAULT_NAMESPACE: &str = "default";

/// The name of an object in checks and events: `NAME`, or `NAMESPACE/NAME` outside of `default`.
pub fn qualified_name(namespace: &str, name: &str) -> String {
    match namespace {
        DEFAULT_NAMESPACE => name.to_owned(),
        _ => format!("{namespace}/{name}"),
    }
}

/// The default storage class of the clusters that Quorate builds.
pub const STORAGE_CLASS: &str = "standard";

/// What a topology or a scenario installs.
#[derive(Debug, Clone, Default)]
pub struct Workload {
    /// Its parts, in the order in which they are installed.
    pub parts: Vec<WorkloadPart>,
}

/// One item of `workload`.
#[derive(Clone)]
pub struct WorkloadPart {
    /// What messages call it.
    pub name: String,
    /// Where its objects come from.
    pub source: WorkloadSource,
    /// The namespace of its objects, if the user has chosen one.
    pub namespace: Option<String>,
    /// The time limit for installing it and for its pods to become ready.
    pub within: Duration,
    /// Where `workload` names it.
    pub place: Place,
}

/// Without its place: this text decides whether two topologies can share a cluster.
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

/// Where the objects of a part come from.
#[derive(Debug, Clone)]
pub enum WorkloadSource {
    /// A manifest that ships with Quorate. All machines have its image.
    Shipped(Manifest),
    /// A manifest of the user's, or a directory of them.
    Manifest(Manifest),
    /// A directory with a `kustomization.yaml`.
    Kustomization(PathBuf),
    /// The address of a manifest.
    Url(String),
    /// A Helm chart.
    Chart(Chart),
    /// Bash commands that run on this host.
    Command {
        /// The commands.
        command: String,
        /// Their working directory.
        directory: PathBuf,
    },
}

/// A Helm chart with its settings.
#[derive(Debug, Clone)]
pub struct Chart {
    /// The chart as `helm install` takes it: a path, a name in a repository, or a URL.
    pub reference: String,
    /// The name of the release.
    pub release: String,
    /// The URL of its repository.
    pub repo: Option<String>,
    /// Its version.
    pub version: Option<String>,
    /// The files with its values.
    pub values: Vec<PathBuf>,
    /// Single values, as `helm --set` takes them.
    pub set: Vec<String>,
}

/// Objects of Kubernetes as YAML.
#[derive(Debug, Clone, Default)]
pub struct Manifest {
    /// The YAML documents.
    pub text: String,
    /// The objects in them.
    pub objects: Vec<Object>,
    /// Where each of them is written, in the same order.
    pub places: Vec<Place>,
    /// The objects that come with them, but that nobody waits for: Helm's hooks, the claims of
    /// StatefulSets, and what runs only on Windows.
    pub companions: Vec<Object>,
    /// The images that their containers pull.
    pub images: Vec<Placed<String>>,
    /// The images of containers with `imagePullPolicy: Never`.
    pub unpulled_images: Vec<Placed<String>>,
    /// The containers that can change the kernel of their node.
    pub privileged: Vec<Placed<String>>,
    /// The capabilities that containers add without being privileged, such as `NET_ADMIN`.
    pub capabilities: Vec<Placed<String>>,
    /// The ports of their Services, unless those are headless.
    pub ports: Vec<(Object, u16)>,
}

impl Manifest {
    /// Its objects, each with its place.
    pub fn placed_objects(&self) -> impl Iterator<Item = (&Object, &Place)> {
        self.objects.iter().zip(&self.places)
    }

    /// Adds the documents of another manifest.
    pub fn append(&mut self, other: Self) {
        let Self {
            text,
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

/// Identifies an object of Kubernetes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Object {
    /// Its API group and version, such as `apps/v1`.
    pub api_version: String,
    /// Its kind, such as `Deployment`.
    pub kind: String,
    /// Its namespace. Objects of the whole cluster ignore it.
    pub namespace: String,
    /// Its name.
    pub name: String,
}

impl Object {
    /// An object of the core group, such as a Namespace or a Secret.
    pub fn core(kind: &str, namespace: &str, name: &str) -> Self {
        Self {
            api_version: "v1".to_owned(),
            kind: kind.to_owned(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        }
    }

    /// Its API group and version. The core group is empty.
    pub fn group_and_version(&self) -> (&str, &str) {
        self.api_version
            .split_once('/')
            .unwrap_or(("", &self.api_version))
    }

    /// Its [`qualified_name`].
    pub fn qualified_name(&self) -> String {
        qualified_name(&self.namespace, &self.name)
    }

    /// Whether its kind comes from outside the Kubernetes project, so an operator looks after it.
    pub fn is_custom(&self) -> bool {
        let (group, _) = self.group_and_version();
        group.contains('.') && !group.ends_with(".k8s.io")
    }

    /// Whether it is a pod, or Kubernetes starts pods for it.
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
    /// Its manifest, if that is known without running a program.
    pub fn manifest(&self) -> Option<&Manifest> {
        match &self.source {
            WorkloadSource::Shipped(manifest) | WorkloadSource::Manifest(manifest) => {
                Some(manifest)
            }
            _ => None,
        }
    }

    /// Where the user finds a place in its manifest. For a manifest that a program renders or that
    /// ships with Quorate, this is the item of `workload`.
    pub fn locate<'a>(&'a self, place: &'a Place) -> &'a Place {
        match self.source {
            WorkloadSource::Manifest(_) => place,
            _ => &self.place,
        }
    }

    /// The namespace of those of its objects that name none.
    pub fn namespace(&self) -> &str {
        self.namespace.as_deref().unwrap_or(DEFAULT_NAMESPACE)
    }

    /// Whether it ships with Quorate.
    pub fn is_shipped(&self) -> bool {
        matches!(self.source, WorkloadSource::Shipped(_))
    }
}

impl Workload {
    /// Whether this is only the DaemonSet `sh-cgi`, which has a pod on every node.
    pub fn is_default(&self) -> bool {
        matches!(&self.parts[..], [part] if part.is_shipped() && part.name == DEFAULT_WORKLOAD)
    }

    /// The objects that are known without running a program.
    pub fn objects(&self) -> impl Iterator<Item = &Object> {
        let manifests = self.parts.iter().filter_map(WorkloadPart::manifest);
        manifests.flat_map(|manifest| &manifest.objects)
    }

    /// Whether it can have more than [`Self::objects`]: what a program renders, or what an operator
    /// creates.
    pub fn has_unknown_objects(&self) -> bool {
        self.parts.iter().any(|part| part.manifest().is_none())
            || self.objects().any(Object::is_custom)
    }

    /// The names of the known objects of a kind, as checks write them.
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
        let names: Vec<&str> = self.parts.iter().map(|part| part.name.as_str()).collect();
        f.write_str(&names.join(", "))
    }
}

named! {
    /// A kind of workload with a number of pods.
    pub enum Replicated {
        /// Its pods are interchangeable.
        Deployment = "Deployment",
        /// Its pods keep their names.
        StatefulSet = "StatefulSet",
    }
}

impl Replicated {
    /// The owner of its pods in events. A DaemonSet has only its name there.
    pub fn owner(self, name: &str) -> String {
        format!("{}/{name}", self.as_str().to_lowercase())
    }
}
