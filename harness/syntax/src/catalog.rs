//! Finds topologies and workloads by name or path.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_model::source::{Place, Source};
use quorate_model::text::quoted;

use crate::{Problems, did_you_mean, file, listed};

/// A kind of file that others refer to by name or path.
#[derive(Debug)]
pub struct Catalog {
    /// What it is called in messages.
    pub what: &'static str,
    /// The directory with these files, next to the file that refers to them.
    pub directory: &'static str,
    /// The size of the largest one that is read, in bytes.
    pub max_bytes: u64,
    /// The names and texts of those that ship with Quorate.
    pub shipped: &'static [(&'static str, &'static str)],
}

impl Catalog {
    /// Reads the file with this name or path, which `by` refers to.
    pub fn find(&self, name: &str, by: &Place, problems: &mut Problems) -> Option<Arc<Source>> {
        let directory = by.source.directory();
        let own = self.own(directory);
        let is_path = name.contains('/')
            || [".yaml", ".yml", ".json"]
                .iter()
                .any(|end| name.ends_with(end));
        let path = if is_path {
            Some(directory.join(name))
        } else {
            own.get(name).cloned()
        };
        if let Some(path) = path {
            return file::read_up_to(&path, by, self.what, self.max_bytes, problems);
        }
        let found = self.shipped(name);
        if found.is_none() {
            let known = self
                .shipped
                .iter()
                .map(|(name, _)| *name)
                .chain(own.keys().map(String::as_str));
            let fix = did_you_mean(name, known.clone()).unwrap_or_else(|| {
                format!(
                    "write its path, such as `./{}.yaml`, or one of these names: {}",
                    self.what,
                    listed(known)
                )
            });
            problems
                .error(by, format!("unknown {} {}", self.what, quoted(name)))
                .fix(fix);
        }
        found
    }

    /// The shipped file with this name, if there is one.
    pub fn shipped(&self, name: &str) -> Option<Arc<Source>> {
        let (name, text) = self.shipped.iter().find(|(known, _)| *known == name)?;
        Some(Source::new(&shipped_path(self.directory, name), text))
    }

    /// The user's own files by name: those in the directory of this kind below `directory`, or in
    /// `directory` itself if that is its name.
    fn own(&self, directory: &Path) -> BTreeMap<String, PathBuf> {
        let itself = directory
            .file_name()
            .is_some_and(|name| name == self.directory)
            .then(|| directory.to_owned());
        let directories = itself.into_iter().chain([directory.join(self.directory)]);
        let files = directories
            .filter_map(|directory| directory.read_dir().ok())
            .flatten()
            .flatten()
            .map(|file| file.path());
        let named = files.filter_map(|path| {
            Some((
                path.file_name()?
                    .to_str()?
                    .strip_suffix(".yaml")?
                    .to_owned(),
                path,
            ))
        });
        named.collect()
    }
}

/// The path of a file that ships with Quorate and exists only in the command.
pub fn shipped_path(directory: &str, name: &str) -> PathBuf {
    Path::new("<shipped>")
        .join(directory)
        .join(format!("{name}.yaml"))
}
