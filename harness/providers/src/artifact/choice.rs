//! Records the version that Quorate chose for each component that the user did not name.
//!
//! A choice depends on what could be downloaded at the time. Later runs keep it, so that a failed
//! download is an error instead of a test of other software.

use std::io::ErrorKind;
use std::path::PathBuf;

use quorate_model::stored::{self, Stored};
use semver::Version;
use serde::{Deserialize, Serialize};

use super::cache::Cache;
use super::error::{ArtifactError, Result};

/// The record of one choice, which may not have been made yet.
pub(super) struct Choice {
    pub(super) file: PathBuf,
}

/// The result of a choice.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Chosen {
    /// `None` if the component is optional and was unavailable.
    pub(super) version: Option<Version>,
}

impl Stored for Chosen {
    const MIGRATIONS: &[stored::Migration] = &[stored::UNCHANGED];
}

impl Choice {
    /// `name` identifies the request, such as `etcd-for-1.34.3`.
    pub(super) fn named(name: &str, cache: &Cache) -> Self {
        Self {
            file: cache
                .directory("choices")
                .join(format!("{}.json", name.to_lowercase())),
        }
    }

    pub(super) fn read(&self) -> Result<Option<Chosen>> {
        match std::fs::read(&self.file) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            read => {
                let json = read.map_err(ArtifactError::file("read", &self.file))?;
                let damaged = |error| {
                    ArtifactError::new(
                        format!("cannot read {}: {error}", self.file.display()),
                        "delete the file",
                    )
                };
                stored::decode(&json).map(Some).map_err(damaged)
            }
        }
    }

    pub(super) fn record(&self, version: Option<&Version>) -> Result<()> {
        let write = || {
            std::fs::create_dir_all(self.file.parent().unwrap_or(&self.file))?;
            stored::replace(
                &self.file,
                stored::encode(&Chosen {
                    version: version.cloned(),
                })?,
            )
        };
        write().map_err(ArtifactError::file("write", &self.file))
    }

    /// Explains why a recorded version that cannot be downloaded is not replaced by another.
    pub(super) fn unavailable(&self, error: ArtifactError) -> ArtifactError {
        let (ArtifactError::Unavailable(message) | ArtifactError::Temporary(message)) = error
        else {
            return error;
        };
        ArtifactError::Unavailable(format!(
            "{message}\n  Earlier runs used this version. To choose again, delete {}",
            self.file.display()
        ))
    }
}
