//! The folders of a workload. Each manifest below one is installed, or a message says why it is not.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use quorate_model::Manifest;
use quorate_model::source::{MAX_MANIFEST_BYTES, Source, may_read};
use quorate_syntax::{Node, Problems, Value, yaml};

const KUSTOMIZATIONS: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];
/// The most files and folders below a folder.
const MOST_ENTRIES: usize = 10_000;
/// The most paths in a message.
const MOST_SHOWN: usize = 3;

/// How a folder is installed.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum FolderKind {
    Kustomization,
    Chart,
    Plain,
}

impl FolderKind {
    pub(super) fn of(folder: &Path) -> Self {
        if kustomization_in(folder).is_some() {
            Self::Kustomization
        } else if folder.join("Chart.yaml").is_file() {
            Self::Chart
        } else {
            Self::Plain
        }
    }
}

fn kustomization_in(folder: &Path) -> Option<PathBuf> {
    KUSTOMIZATIONS
        .iter()
        .map(|name| folder.join(name))
        .find(|path| path.is_file())
}

/// What is below a folder, apart from hidden folders such as `.github`.
#[derive(Default)]
struct Content {
    /// The YAML and JSON files outside of charts, in the order of `kubectl apply --recursive`.
    files: BTreeSet<PathBuf>,
    /// The subfolders that need Kustomize or Helm.
    packages: BTreeSet<PathBuf>,
}

impl Content {
    /// `from` is the folder of the file that names `root`.
    fn of(root: &Path, from: &Path) -> io::Result<Self> {
        let mut content = Self::default();
        let mut entries = 0;
        // Links can lead in a circle.
        let mut seen = BTreeSet::new();
        let mut pending = BTreeSet::from([root.to_owned()]);
        while let Some(folder) = pending.pop_first() {
            if !may_read(&folder, from) {
                let link = folder.display();
                return Err(io::Error::other(format!(
                    "{link} leads outside the repository or folder"
                )));
            }
            if !seen.insert(folder.canonicalize()?) {
                continue;
            }
            for entry in folder.read_dir()? {
                entries += 1;
                if entries > MOST_ENTRIES {
                    return Err(io::Error::other(format!(
                        "it has more than {MOST_ENTRIES} files"
                    )));
                }
                pending.extend(content.add(entry?.path()));
            }
        }
        Ok(content)
    }

    /// Adds a file or a folder. Returns it if it is a folder to look into.
    fn add(&mut self, path: PathBuf) -> Option<PathBuf> {
        if !path.is_dir() {
            if matches!(path.extension()?.to_str()?, "yaml" | "yml" | "json") {
                self.files.insert(path);
            }
            return None;
        }
        if path.file_name()?.as_encoded_bytes().starts_with(b".") {
            return None;
        }
        let kind = FolderKind::of(&path);
        if kind != FolderKind::Plain {
            self.packages.insert(path.clone());
        }
        (kind != FolderKind::Chart).then_some(path)
    }
}

/// The manifests in a plain folder and its subfolders. `by` names the folder.
pub(super) fn manifests(folder: &Path, by: &Node, problems: &mut Problems) -> Option<Vec<PathBuf>> {
    let problem = match Content::of(folder, by.place.source.folder()) {
        Ok(content) if content.packages.is_empty() => {
            return Some(content.files.into_iter().collect());
        }
        // They may be a base and its overlays, or need an order.
        Ok(content) => format!(
            "this folder has subfolders that need Kustomize or Helm: {}",
            shown(&content.packages, folder, by)
        ),
        Err(error) => format!("cannot read this folder: {error}"),
    };
    problems.error(&by.place, problem).fix(
        "replace it with a list of the subfolders and files that you want, in the order in which to install them",
    );
    None
}

/// Reports an object that is in two subfolders, such as `staging` and `production`. The later one
/// would replace the other.
pub(super) fn refuse_alternatives(manifest: &Manifest, problems: &mut Problems) {
    let mut places = BTreeMap::new();
    for (object, place) in manifest.placed_objects() {
        let key = (
            &object.api_version,
            &object.kind,
            &object.namespace,
            &object.name,
        );
        let first = *places.entry(key).or_insert(place);
        if object.kind != "Namespace" && first.source.folder() != place.source.folder() {
            let problem = format!("the {} `{}` is also in {first}", object.kind, object.name);
            problems
                .error(place, problem)
                .fix("in `workload`, list only the subfolders and files that belong together");
            return;
        }
    }
}

/// Warns of manifests below a Kustomize folder that none of the `parts` of the workload includes.
/// In a repository for Flux, these can be nearly all.
pub(super) fn warn_of_unlisted(folder: &Path, by: &Node, parts: &[Node], problems: &mut Problems) {
    let from = by.place.source.folder();
    let mut files = match Content::of(folder, from) {
        Ok(content) => content.files,
        Err(error) => {
            let problem = format!(
                "cannot check whether Kustomize installs all manifests in this folder: {error}"
            );
            problems
                .warning(&by.place, problem)
                .fix("keep only the kustomization and its files in the folder");
            return;
        }
    };
    let parts: Vec<PathBuf> = parts
        .iter()
        .filter_map(|part| part.get("apply").unwrap_or(part).scalar())
        .filter_map(|path| from.join(path).canonicalize().ok())
        .collect();
    for plain in parts.iter().filter(|it| kustomization_in(it).is_none()) {
        files.retain(|path| !path.starts_with(plain));
    }
    let mut known = named_by_kustomize([parts, vec![folder.to_owned()]].concat(), from);
    files.retain(|path| {
        path.canonicalize().is_ok_and(|it| known.insert(it)) && is_manifest(path, from)
    });
    if !files.is_empty() {
        let problem = format!(
            "the kustomization does not include these manifests, so Quorate does not install them: {}",
            shown(&files, folder, by)
        );
        problems
            .warning(&by.place, problem)
            .fix("if the test needs them, add them or their folders to `workload`");
    }
}

/// The files and folders that the kustomizations in some folders name, also through other ones.
fn named_by_kustomize(mut pending: Vec<PathBuf>, from: &Path) -> BTreeSet<PathBuf> {
    let mut named = BTreeSet::new();
    while let Some(folder) = pending.pop() {
        // Kustomize reports the mistakes in its files.
        let source = kustomization_in(&folder).and_then(|it| Source::open(&it, from).ok());
        let document = source.and_then(|it| yaml::parse(&it, &mut Problems::default()));
        for text in document.iter().flat_map(scalars) {
            // Generators take `KEY=PATH`.
            let written = text.split_once('=').map_or(text, |(_, path)| path);
            if let Ok(path) = folder.join(written).canonicalize()
                && named.insert(path.clone())
            {
                pending.push(path);
            }
        }
    }
    named
}

/// The values in a kustomization that may be paths. A name or a label may equal that of a subfolder.
fn scalars(node: &Node) -> Vec<&str> {
    match &node.value {
        Value::Null => Vec::new(),
        Value::Scalar(text) => vec![text],
        Value::List(items) => items.iter().flat_map(scalars).collect(),
        Value::Map(entries) => entries
            .iter()
            .filter(|it| it.key == "path" || it.value.scalar().is_none())
            .flat_map(|it| scalars(&it.value))
            .collect(),
    }
}

fn is_manifest(path: &Path, from: &Path) -> bool {
    !KUSTOMIZATIONS.iter().any(|name| path.ends_with(name))
        && Source::open_up_to(path, from, MAX_MANIFEST_BYTES)
            .ok()
            .is_none_or(|it| it.text.contains("apiVersion") && it.text.contains("metadata"))
}

/// The first few paths below a folder, as the user would write them.
fn shown(paths: &BTreeSet<PathBuf>, folder: &Path, by: &Node) -> String {
    let written = Path::new(by.scalar().unwrap_or_default());
    let first: Vec<String> = paths
        .iter()
        .take(MOST_SHOWN)
        .map(|path| written.join(path.strip_prefix(folder).unwrap_or(path)))
        .map(|path| format!("`{}`", path.display()))
        .collect();
    match paths.len() - first.len() {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}
