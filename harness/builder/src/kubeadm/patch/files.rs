//! Collects the files that patched flags refer to, such as an audit policy. A flag gives the file's
//! path on the masters, and Quorate looks for a local copy next to the patch.

use std::path::{Path, PathBuf};

use quorate_model::source::Place;
use quorate_model::text::quoted;
use quorate_syntax::{Node, Problems, file, yaml};

use super::address;
use crate::recipe::UploadedFile;

/// The directory that kubeadm mounts into the API server without an extra volume.
const PKI: &str = "/etc/kubernetes/pki";

/// Returns whether a flag in the list at `yaml_path`, such as `apiServer.extraArgs`, refers to a
/// user-provided file. Certificates, keys and kubeconfigs are excluded: kubeadm generates them, and
/// production credentials must not be copied.
pub(super) fn is_upload(yaml_path: &str, flag: &str, value: &str) -> bool {
    let is_control_plane = ["apiServer.", "controllerManager.", "scheduler."]
        .iter()
        .any(|component| yaml_path.starts_with(component));
    let names_file =
        value.starts_with('/') && (flag.ends_with("-file") || flag.ends_with("config"));
    let is_credential = flag.ends_with("kubeconfig")
        || [".crt", ".key", ".pub"]
            .iter()
            .any(|extension| value.ends_with(extension));
    is_control_plane && names_file && !is_credential
}

/// Reads the file that a flag refers to. `component` is the mapping that holds `extraVolumes`.
pub(super) fn read_for_flag(
    flag: &str,
    value: &Node,
    component: &Node,
    problems: &mut Problems,
) -> Option<UploadedFile> {
    let container_path = value.scalar()?;
    let place = &value.place;
    let Some(path) = host_path(Path::new(container_path), component) else {
        problems
            .error(place, format!("no volume contains {}", quoted(container_path)))
            .fix(format!(
                "add `{{ name: {flag}, hostPath: {container_path}, mountPath: {container_path} }}` to `extraVolumes`"
            ));
        return None;
    };
    let Some(local) = candidates(place, &path).find(|local| local.is_file()) else {
        problems
            .error(place, format!("cannot find the file for `{flag}`"))
            .fix(format!(
                "copy {} into the directory of this YAML file, or remove the flag",
                path.display()
            ));
        return None;
    };
    Some(UploadedFile {
        path: path.display().to_string(),
        content: read(&local, place, problems)?,
    })
}

/// Reads a file and rejects external addresses in it. The file may contain encryption keys or
/// tokens, so errors do not quote its contents.
fn read(path: &Path, referrer: &Place, problems: &mut Problems) -> Option<String> {
    let source = file::read_named(path, referrer, "file", problems)?.into_secret();
    for document in yaml::documents(&source, problems)? {
        address::check(&document, problems)?;
    }
    Some(source.text.clone())
}

/// Translates a path in the container of a component to the path on the master.
fn host_path(path: &Path, component: &Node) -> Option<PathBuf> {
    let volumes = component.get("extraVolumes").and_then(Node::items);
    let mounted = volumes.into_iter().flatten().filter_map(|volume| {
        let rest = path.strip_prefix(volume.get("mountPath")?.scalar()?).ok()?;
        Some((rest, Path::new(volume.get("hostPath")?.scalar()?)))
    });
    let innermost = mounted.min_by_key(|(rest, _)| rest.iter().count());
    innermost
        .map(|(rest, host)| host.iter().chain(rest).collect())
        .or_else(|| path.starts_with(PKI).then(|| path.to_owned()))
}

/// Returns the local paths to try for a path on a master. For `/etc/a/b`, these are `etc/a/b`,
/// `a/b` and `b`, relative to the file at `place`.
fn candidates(place: &Place, path: &Path) -> impl Iterator<Item = PathBuf> {
    // Drop `..`, so that an untrusted patch cannot probe other directories on the host.
    let parts: Vec<_> = path
        .iter()
        .filter(|part| *part != "/" && *part != "..")
        .collect();
    let directory = place.source.directory();
    (0..parts.len()).map(move |from| directory.join(parts[from..].iter().collect::<PathBuf>()))
}
