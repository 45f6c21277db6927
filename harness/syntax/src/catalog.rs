//! Resolves references to topologies and workloads, given either a name or a path.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_model::source::{Place, Source};
use quorate_model::text::quoted;

use crate::{Problems, did_you_mean, file, listed};

/// A kind of file that other files can refer to by name or path.
#[derive(Debug)]
pub struct Catalog {
    /// The name of this kind in messages, such as `manifest`.
    pub what: &'static str,
    /// The directory that holds the user's files of this kind, next to the referring file.
    pub directory: &'static str,
    /// The file size limit, in bytes.
    pub max_bytes: u64,
    /// The built-in files, as (name, contents).
    pub shipped: &'static [(&'static str, &'static str)],
}

impl Catalog {
    /// Loads the file that the reference at `by` names. User files take precedence over built-in
    /// ones.
    pub fn find(&self, name: &str, by: &Place, problems: &mut Problems) -> Option<Arc<Source>> {
        let directory = by.source.directory();
        let user_files = self.user_files(directory);
        let is_path = name.contains('/')
            || [".yaml", ".yml", ".json"]
                .iter()
                .any(|end| name.ends_with(end));
        let path = if is_path {
            Some(directory.join(name))
        } else {
            user_files.get(name).cloned()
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
                .chain(user_files.keys().map(String::as_str));
            let fix = did_you_mean(name, known.clone()).unwrap_or_else(|| {
                format!(
                    "use a path such as `./{}.yaml`, or one of these names: {}",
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

    /// Returns the built-in file called `name`, if there is one.
    pub fn shipped(&self, name: &str) -> Option<Arc<Source>> {
        let (name, text) = self.shipped.iter().find(|(known, _)| *known == name)?;
        Some(Source::new(&shipped_path(self.directory, name), text))
    }

    /// Lists the user's files by name. Searches the catalog's subdirectory of `directory`, and also
    /// `directory` itself if it has the catalog's name.
    fn user_files(&self, directory: &Path) -> BTreeMap<String, PathBuf> {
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

/// Returns the placeholder path of a built-in file, which exists only inside the binary.
pub fn shipped_path(directory: &str, name: &str) -> PathBuf {
    Path::new("<shipped>")
        .join(directory)
        .join(format!("{name}.yaml"))
}
