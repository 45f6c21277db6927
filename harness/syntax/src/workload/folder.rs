//! The folders of a workload. A directory is a Kustomize base, a Helm chart or a tree of manifests.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use quorate_model::Manifest;
use quorate_model::source::may_read;

use crate::{Node, Problems};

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
        if KUSTOMIZATIONS
            .iter()
            .any(|name| folder.join(name).is_file())
        {
            Self::Kustomization
        } else if folder.join("Chart.yaml").is_file() {
            Self::Chart
        } else {
            Self::Plain
        }
    }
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
