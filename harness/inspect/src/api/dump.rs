//! A cluster's objects as kubectl or a support tool wrote them, which stand in for the API.

mod kinds;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use k8s_openapi::api::core::v1::Pod;
use kube::api::ApiResource;
use quorate_model::gap::Gap;
use quorate_model::snapshot::Unchecked;
use quorate_model::text::abbreviated;
use serde::Deserialize;
use serde_json::value::RawValue;

use self::kinds::Kind;
use super::pods::UNFINISHED;

/// A namespace and a name.
pub(super) type Name = (String, String);

/// The objects of a cluster, as JSON text.
#[derive(Debug, Default)]
pub struct Dump {
    pub(super) objects: BTreeMap<Kind, BTreeMap<Name, Object>>,
    /// The kind and `resourceVersion` of each list that has a next page, and of each that has none.
    pub(super) continued: BTreeSet<(Kind, String)>,
    pub(super) ended: BTreeSet<(Kind, String)>,
    /// The number of lists of pods, including empty ones.
    pub(super) pod_lists: usize,
    /// The kinds of the lists that state one. kubectl's lists do not, and are also empty after an
    /// error.
    pub(super) listed: BTreeSet<Kind>,
    /// The files that have Namespaces.
    pub(super) namespace_files: BTreeSet<PathBuf>,
    /// The objects that appear with several UIDs.
    pub(super) recreated: BTreeSet<(Kind, Name)>,
    /// The latest `creationTimestamp`.
    pub(super) newest: String,
    /// The parts of the input that could not be read.
    pub gaps: Vec<Gap>,
    pub(super) notes: Vec<Unchecked>,
}

#[derive(Debug)]
pub(super) struct Object {
    pub(super) json: Box<str>,
    pub(super) uid: Option<String>,
    /// The `resourceVersion`. Only an object that was written by hand has none.
    pub(super) version: Option<u64>,
    pub(super) phase: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Header<'a> {
    api_version: Option<String>,
    kind: Option<String>,
    metadata: Option<Metadata>,
    #[serde(borrow)]
    items: Option<Vec<&'a RawValue>>,
    #[serde(borrow)]
    status: Option<&'a RawValue>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Metadata {
    namespace: Option<String>,
    name: Option<String>,
    uid: Option<String>,
    resource_version: Option<String>,
    creation_timestamp: Option<String>,
    #[serde(rename = "continue")]
    next_page: Option<String>,
}

#[derive(Deserialize)]
struct Status {
    phase: Option<String>,
}

impl Dump {
    /// Returns the command that writes a whole dump.
    pub fn command() -> String {
        let kinds = kinds::USUAL.map(|(plural, ..)| plural).join(",");
        format!("kubectl get {kinds} --all-namespaces --output json")
    }

    /// Adds the objects, lists and arrays in a stream of JSON values, and returns whether it has any
    /// Kubernetes object or list. The path of `file` gives the kind of objects that do not state it.
    ///
    /// # Errors
    /// Fails if a value is not valid JSON.
    pub fn add(&mut self, file: &Path, json: &str) -> serde_json::Result<bool> {
        let implied = Kind::of_file(file);
        let mut has_objects = false;
        for value in serde_json::Deserializer::from_str(json).into_iter::<&RawValue>() {
            let value = value?.get();
            has_objects |= if value.starts_with('[') {
                let items: Vec<_> = serde_json::from_str(value)?;
                let is_empty_list = items.is_empty() && implied.is_some();
                self.add_items(file, &items, implied.as_ref()).is_some() || is_empty_list
            } else {
                self.add_value(file, value, implied.as_ref()).is_some()
            };
        }
        Ok(has_objects)
    }

    /// Returns the kind of object that the path of `file` promises, as `ingresses.json` does.
    pub fn promised_kind(file: &Path) -> Option<String> {
        Kind::of_file(file).map(|kind| kind.name)
    }

    /// Notes that `files` were left out.
    pub fn note_files(&mut self, files: &[String], reason: &str) {
        if !files.is_empty() {
            let what = format!("the files {}", abbreviated(files));
            self.notes.push(Unchecked::new(what, reason));
        }
    }

    /// Adds an object or a list, and returns its kind. Returns `None` for any other value.
    fn add_value(&mut self, file: &Path, json: &str, implied: Option<&Kind>) -> Option<Kind> {
        let header: Header<'_> = serde_json::from_str(json).ok()?;
        if header.kind.as_deref() == Some("Status") {
            self.file_gap(
                file,
                "the objects",
                "the API answered with an error instead",
            );
            return Some(Kind::default());
        }
        let version = header.api_version.as_deref();
        let mut metadata = header.metadata.unwrap_or_default();
        if let (Some(name), None) = (metadata.name.take(), &header.items) {
            let stated = header.kind.map(|kind| Kind::new(version, &kind));
            let kind = stated.or_else(|| implied.cloned())?;
            let status = header.status.map(|it| serde_json::from_str(it.get()));
            let object = Object {
                json: kind.as_current(version, json),
                uid: metadata.uid,
                version: metadata.resource_version.and_then(|it| it.parse().ok()),
                phase: status
                    .and_then(Result::ok)
                    .and_then(|Status { phase }| phase),
            };
            if let Some(time) = metadata.creation_timestamp.filter(|it| *it > self.newest) {
                self.newest = time;
            }
            if kind.is("Namespace") {
                self.namespace_files.insert(file.to_owned());
            }
            self.insert(
                &kind,
                (metadata.namespace.unwrap_or_default(), name),
                object,
            );
            return Some(kind);
        }

        let of_items = header
            .kind
            .as_deref()
            .and_then(|it| it.strip_suffix("List"));
        if of_items.is_none() && header.items.is_none() {
            return None;
        }
        // The API omits the kind of a list's items.
        let stated = of_items.filter(|kind| !kind.is_empty());
        let stated = stated.map(|kind| Kind::new(version, kind));
        self.listed.extend(stated.clone());
        let implied = stated.as_ref().or(implied);
        let items = header.items.unwrap_or_default();
        let kind = match self.add_items(file, &items, implied) {
            None if items.is_empty() => implied.cloned().unwrap_or_default(),
            kind => kind?,
        };
        self.pod_lists += usize::from(kind.is("Pod"));
        let list = (kind.clone(), metadata.resource_version.unwrap_or_default());
        if metadata.next_page.is_some_and(|token| !token.is_empty()) {
            self.continued.insert(list);
        } else if !list.1.is_empty() {
            self.ended.insert(list);
        }
        Some(kind)
    }

    /// Returns the kind of the last item, or `None` if no item is a Kubernetes object.
    fn add_items(
        &mut self,
        file: &Path,
        items: &[&RawValue],
        implied: Option<&Kind>,
    ) -> Option<Kind> {
        let mut last = None;
        let mut invalid = 0;
        for item in items {
            match self.add_value(file, item.get(), implied) {
                Some(kind) => last = Some(kind),
                None => invalid += 1,
            }
        }
        if invalid > 0 && last.is_some() {
            let what = format!("{invalid} of the items");
            self.file_gap(file, &what, "they lack a kind or a name");
        }
        last
    }

    fn file_gap(&mut self, file: &Path, what: &str, reason: &str) {
        let name = file.file_name().unwrap_or_default().display();
        self.gaps.push(Gap::new(
            format!("dump:file:{name}"),
            format!("{what} in {name}"),
            reason,
            "take the dump again",
        ));
    }

    /// Bundles can hold an object several times. The latest version counts.
    fn insert(&mut self, kind: &Kind, name: Name, object: Object) {
        // Nothing reads these. Secrets must not be kept, and Events can be most of a dump.
        if kind.is("Secret") || kind.is("Event") {
            return;
        }
        let objects = self.objects.entry(kind.clone()).or_default();
        if let Some(known) = objects.get(&name) {
            if known.uid.is_some() && object.uid.is_some() && known.uid != object.uid {
                self.recreated.insert((kind.clone(), name.clone()));
            }
            if known.version > object.version {
                return;
            }
        }
        objects.insert(name, object);
    }

    /// Returns whether the dump has a pod that has not finished, and can be decoded.
    pub fn has_pods(&self) -> bool {
        self.of_kind("Pod").any(|(name, pod)| {
            matches(name, pod, UNFINISHED) && serde_json::from_str::<Pod>(&pod.json).is_ok()
        })
    }

    /// Returns whether the dump has an object of one of Kubernetes' own kinds, or the API's own
    /// answer that there is none.
    pub fn covers(&self, kind: &str) -> bool {
        self.has(kind) || self.listed.contains(&Kind::new(None, kind))
    }

    pub(super) fn has(&self, kind: &str) -> bool {
        self.of_kind(kind).next().is_some()
    }

    /// Returns the objects of one of Kubernetes' own kinds.
    pub(super) fn of_kind(&self, kind: &str) -> impl Iterator<Item = (&Name, &Object)> + use<'_> {
        self.objects
            .get(&Kind::new(None, kind))
            .into_iter()
            .flatten()
    }

    /// Returns the objects of a kind that match a field selector, or `None` if it has no object.
    pub(super) fn list(&self, kind: &ApiResource, fields: &str) -> Option<Vec<&str>> {
        let objects = self.objects.get(&Kind::from(kind))?.iter();
        let matching = objects.filter(|(name, object)| matches(name, object, fields));
        Some(matching.map(|(_, object)| &*object.json).collect())
    }

    /// Returns whether the dump shows that the cluster serves an API group. Each has an APIService.
    pub(super) fn serves(&self, group: &str) -> bool {
        self.of_kind("APIService").any(|((_, name), _)| {
            name.split_once('.')
                .is_some_and(|(_, served)| served == group)
        })
    }
}

/// Evaluates a field selector on the fields that Quorate selects by.
fn matches((namespace, name): &Name, object: &Object, fields: &str) -> bool {
    let mut terms = fields.split(',').filter_map(|term| term.split_once('='));
    terms.all(|(path, wanted)| {
        let field = match path.trim_end_matches('!') {
            "metadata.namespace" => Some(namespace),
            "metadata.name" => Some(name),
            "status.phase" => object.phase.as_ref(),
            _ => None,
        };
        field.is_some_and(|field| field == wanted) != path.ends_with('!')
    })
}
