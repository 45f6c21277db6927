//! Reads files, and reports those that cannot be read.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_model::source::{MAX_BYTES, Place, Source, may_read};

use crate::{Node, Problems, text};

/// Reads a file from the command line.
pub fn read(path: &Path, problems: &mut Problems) -> Option<Arc<Source>> {
    let report = |error: io::Error| {
        let fix = "use the path of a YAML file in UTF-8, or a name that `quorate scenarios` lists";
        problems.file_error(path, &error.to_string()).fix(fix);
    };
    Source::open(path, path.parent().unwrap_or(path))
        .map_err(report)
        .ok()
}

/// Reads a file that another file refers to. `what` says what kind of file it is, for messages.
pub fn read_named(
    path: &Path,
    by: &Place,
    what: &str,
    problems: &mut Problems,
) -> Option<Arc<Source>> {
    read_up_to(path, by, what, MAX_BYTES, problems)
}

/// The same for a file of at most `most` bytes.
pub fn read_up_to(
    path: &Path,
    by: &Place,
    what: &str,
    most: u64,
    problems: &mut Problems,
) -> Option<Arc<Source>> {
    // Without `.` in the middle.
    let path = &path.components().collect::<PathBuf>();
    let report = |error| {
        let problem = format!("cannot read the {what} {}: {error}", path.display());
        problems
            .error(by, problem)
            .fix("check the path, which is relative to this file");
    };
    Source::open_up_to(path, by.source.directory(), most)
        .map_err(report)
        .ok()
}

/// The absolute path of a file or directory that a node names, if it exists and may be read.
pub fn existing(node: &Node, problems: &mut Problems) -> Option<PathBuf> {
    let from = node.place.source.directory();
    let path = Path::new(".").join(from).join(text(node, problems)?);
    let Ok(found) = path.canonicalize() else {
        problems
            .error(&node.place, "there is no file or directory with this path")
            .fix("check the path, which is relative to this file");
        return None;
    };
    if !may_read(&found, from) {
        problems
            .error(&node.place, "this is outside the repository or directory")
            .fix("copy it into the directory of this file");
        return None;
    }
    Some(found)
}
