//! Finds the images in an archive, in the format of `docker save`.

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
    "write it with `docker save --output FILE NAME:TAG`, and do not compress it";
/// The size limit for the list of images in an archive.
const LIST: u64 = 1 << 20;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Saved {
    repo_tags: Option<Vec<String>>,
}

/// The images in an archive, once for each name, with their index. Fails unless there is one.
pub fn images(archive: &Path) -> Result<Vec<(ImageName, usize)>, Problem> {
    let path = archive.display();
    let unreadable = |reason: &dyn Display| {
        let fix = "check the path, which is relative to the file that names it";
        Problem::new(format!("cannot read the archive {path}: {reason}"), fix)
    };
    if !archive.is_file() {
        return Err(unreadable(&"there is no file with this path"));
    }
    let file = File::open(archive).map_err(|error| unreadable(&error))?;
    let Ok(Some(images)) = list(&file) else {
        let problem = format!("{path} is not an archive of container images");
        return Err(Problem::new(problem, SAVE_HINT));
    };
    if images.is_empty() {
        let problem = format!("no image in {path} has a name");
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

/// Reads a JSON file at the top of an archive.
fn read<T: DeserializeOwned>(mut archive: &File, name: &str) -> io::Result<Option<T>> {
    archive.rewind()?;
    for entry in tar::Archive::new(archive).entries_with_seek()? {
        let entry = entry?;
        let path = entry.path()?;
        if path.strip_prefix(".").unwrap_or(&path) == Path::new(name) {
            let json = BufReader::new(entry.take(LIST));
            return Ok(Some(serde_json::from_reader(json)?));
        }
    }
    Ok(None)
}
