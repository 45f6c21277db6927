//! `images` in a topology or a scenario: images that no registry has.

use std::path::Path;

use quorate_model::ImageName;
use quorate_model::problem::Problem;
use quorate_model::source::{Placed, may_read};
use quorate_model::text::quoted;
use quorate_providers::artifact::images::{LocalImage, archive};
use quorate_syntax::{Node, Problems, list, text, text_schema};
use serde_json::{Value as Json, json};

use super::LoadOptions;

/// How the names of archives end. Compressed ones are refused with a fix.
const ARCHIVES: [&str; 5] = [".tar", ".tgz", ".tar.gz", ".tar.xz", ".tar.zst"];

/// The schema of `images`.
pub(super) fn schema() -> Json {
    json!({ "type": "array", "items": text_schema() })
}

/// Reads `images`.
pub(super) fn decode(
    node: &Node,
    options: &LoadOptions,
    problems: &mut Problems,
) -> Option<Vec<Placed<LocalImage>>> {
    let items = list(node, problems)?;
    if options.cluster.is_some() && !items.is_empty() {
        problems
            .warning(&node.place, "`images` has no effect on your own cluster")
            .fix("push the images to a registry that the cluster can reach");
        return Some(Vec::new());
    }
    let images = items.iter().filter_map(|item| decode_one(item, problems));
    Some(images.collect())
}

fn decode_one(node: &Node, problems: &mut Problems) -> Option<Placed<LocalImage>> {
    let written = text(node, problems)?;
    let image = if ARCHIVES.iter().any(|end| written.ends_with(end)) {
        in_archive(written, node.place.source.directory())
    } else {
        in_docker(written)
    };
    let report = |Problem { what, fix }| {
        problems.error(&node.place, what).fix(fix);
    };
    Some(node.place.with(image.map_err(report).ok()?))
}

fn in_archive(written: &str, directory: &Path) -> Result<LocalImage, Problem> {
    let path = directory.join(written);
    if !may_read(&path, directory) {
        return Err(Problem::new(
            "this is outside the repository or directory",
            "copy it into the directory of this file",
        ));
    }
    archive::images(&path)?;
    Ok(LocalImage::Archive(path))
}

fn in_docker(written: &str) -> Result<LocalImage, Problem> {
    match ImageName::parse(written) {
        Some(name) if name.has_digest() => Err(Problem::new(
            "an image in Docker on this host needs a tag, not a digest",
            "write its tag. If it is in a registry, remove it from `images`: machines pull it by its name",
        )),
        Some(name) => Ok(LocalImage::Docker(name)),
        None => Err(Problem::new(
            format!("{} is not the name of an image", quoted(written)),
            "write a name that `docker images` lists, such as `shop:dev`, or the path of an archive that ends with `.tar`",
        )),
    }
}
