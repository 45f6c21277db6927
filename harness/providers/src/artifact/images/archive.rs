//! Lists the images in a `docker save` archive.

use std::fmt::Display;
use std::fs::File;
use std::io;
use std::io::{BufReader, Read, Seek};
use std::path::Path;

use quorate_model::ImageName;
use quorate_model::problem::Problem;
use serde::Deserialize;
use serde::de::DeserializeOwned;

const SAVE_HINT: &str =
    "create the archive with `docker save --output FILE NAME:TAG`, and do not compress it";
/// The maximum size of an archive's `manifest.json`, in bytes.
const MAX_MANIFEST_SIZE: u64 = 1 << 20;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Saved {
    repo_tags: Option<Vec<String>>,
}

/// Returns each tag in an archive with the index of its image. Fails if the archive is unreadable
/// or has no tagged image.
pub fn images(archive: &Path) -> Result<Vec<(ImageName, usize)>, Problem> {
    let path = archive.display();
    let unreadable = |reason: &dyn Display| {
        let fix = "check the path, which is relative to the file that references it";
        Problem::new(format!("cannot read the archive {path}: {reason}"), fix)
    };
    if !archive.is_file() {
        return Err(unreadable(&"no such file"));
    }
    let file = File::open(archive).map_err(|error| unreadable(&error))?;
    let Ok(Some(images)) = list(&file) else {
        let problem = format!("{path} is not an archive of container images");
        return Err(Problem::new(problem, SAVE_HINT));
    };
    if images.is_empty() {
        let problem = format!("{path} contains no tagged images");
        return Err(Problem::new(problem, SAVE_HINT));
    }
    Ok(images)
}

fn list(archive: &File) -> io::Result<Option<Vec<(ImageName, usize)>>> {
    let named = |(index, image): (usize, Saved)| {
        let tags = image.repo_tags.into_iter().flatten();
        tags.filter_map(move |tag| Some((ImageName::parse(&tag)?, index)))
    };
    let saved = read::<Vec<Saved>>(archive, "manifest.json")?;
    Ok(saved.map(|saved| saved.into_iter().enumerate().flat_map(named).collect()))
}

/// Reads the top-level JSON file `name` from an archive.
fn read<T: DeserializeOwned>(mut archive: &File, name: &str) -> io::Result<Option<T>> {
    archive.rewind()?;
    for entry in tar::Archive::new(archive).entries_with_seek()? {
        let entry = entry?;
        let path = entry.path()?;
        if path.strip_prefix(".").unwrap_or(&path) == Path::new(name) {
            let json = BufReader::new(entry.take(MAX_MANIFEST_SIZE));
            return Ok(Some(serde_json::from_reader(json)?));
        }
    }
    Ok(None)
}
