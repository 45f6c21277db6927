//! Classifies a workload directory as a Kustomize base, a Helm chart or a set of plain manifests.

use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};

use crate::{Node, Problems};

const KUSTOMIZATIONS: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];
/// The maximum number of entries in a manifest directory.
const MAX_ENTRIES: usize = 10_000;

/// The kind of a directory, which determines how it is installed.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum DirectoryKind {
    Kustomization,
    Chart,
    Plain,
}

impl DirectoryKind {
    pub(super) fn of(directory: &Path) -> Self {
        if KUSTOMIZATIONS
            .iter()
            .any(|name| directory.join(name).is_file())
        {
            Self::Kustomization
        } else if directory.join("Chart.yaml").is_file() {
            Self::Chart
        } else {
            Self::Plain
        }
    }
}

/// Lists the YAML and JSON files in a plain directory, in the order that `kubectl apply` uses.
/// Errors are reported at `by`.
pub(super) fn manifests(
    directory: &Path,
    by: &Node,
    problems: &mut Problems,
) -> Option<Vec<PathBuf>> {
    let report = |error: io::Error| {
        problems
            .error(&by.place, format!("cannot apply this directory: {error}"))
            .fix("list the subdirectories and files individually, in installation order");
    };
    list(directory).map_err(report).ok()
}

fn list(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for (index, entry) in directory.read_dir()?.enumerate() {
        let entry = entry?;
        let path = entry.path();
        if index == MAX_ENTRIES {
            let reason = format!("it contains more than {MAX_ENTRIES} files");
            return Err(io::Error::other(reason));
        }
        if !path.is_dir() {
            let extension = path.extension().and_then(OsStr::to_str);
            if matches!(extension, Some("yaml" | "yml" | "json")) {
                files.push(path);
            }
        } else if !entry.file_name().as_encoded_bytes().starts_with(b".") {
            return Err(io::Error::other("it contains subdirectories"));
        }
    }
    files.sort();
    Ok(files)
}
