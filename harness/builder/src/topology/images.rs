//! Parses `images` in a topology or scenario: local images that are not in any registry.

use std::path::Path;

use quorate_model::ImageName;
use quorate_model::problem::Problem;
use quorate_model::source::{Placed, may_read};
use quorate_model::text::quoted;
use quorate_providers::artifact::images::{LocalImage, archive};
use quorate_syntax::{Node, Problems, list, text, text_schema};
use serde_json::{Value as Json, json};

use super::LoadOptions;

/// File extensions of image archives. Compressed archives are recognized only to reject them with a
/// helpful error.
const ARCHIVE_EXTENSIONS: [&str; 5] = [".tar", ".tgz", ".tar.gz", ".tar.xz", ".tar.zst"];

/// The schema of `images`.
pub(super) fn schema() -> Json {
    json!({ "type": "array", "items": text_schema() })
}

/// Parses `images`. With an existing cluster, warns and returns an empty list.
pub(super) fn decode(
    node: &Node,
    options: &LoadOptions,
    problems: &mut Problems,
) -> Option<Vec<Placed<LocalImage>>> {
    let items = list(node, problems)?;
    if options.cluster.is_some() && !items.is_empty() {
        problems
            .warning(&node.place, "`images` has no effect on an existing cluster")
            .fix("push the images to a registry that the cluster can reach");
        return Some(Vec::new());
    }
    let images = items.iter().filter_map(|item| decode_one(item, problems));
    Some(images.collect())
}

fn decode_one(node: &Node, problems: &mut Problems) -> Option<Placed<LocalImage>> {
    let written = text(node, problems)?;
    let image = if ARCHIVE_EXTENSIONS
        .iter()
        .any(|extension| written.ends_with(extension))
    {
        in_archive(written, node.place.source.directory())
    } else {
        in_docker(written)
    };
    let report = |Problem { message: what, fix }| {
        problems.error(&node.place, what).fix(fix);
    };
    Some(node.place.with(image.map_err(report).ok()?))
}

fn in_archive(written: &str, directory: &Path) -> Result<LocalImage, Problem> {
    let path = directory.join(written);
    if !may_read(&path, directory) {
        return Err(Problem::new(
            "the image archive is outside the repository or directory",
            "copy the archive into the directory of this file",
        ));
    }
    archive::images(&path)?;
    Ok(LocalImage::Archive(path))
}

fn in_docker(written: &str) -> Result<LocalImage, Problem> {
    match ImageName::parse(written) {
        Some(name) if name.has_digest() => Err(Problem::new(
            "a local Docker image must be referenced by tag, not by digest",
            "use the image's tag. If the image is in a registry, remove it from `images`, because \
             the machines pull it on demand",
        )),
        Some(name) => Ok(LocalImage::Docker(name)),
        None => Err(Problem::new(
            format!("{} is not a valid image name", quoted(written)),
            "use a name from `docker images`, such as `shop:dev`, or the path of a `.tar` archive",
        )),
    }
}
