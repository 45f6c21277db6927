//! Why there is no Kubernetes or no node image, and how to fix it.

use std::fmt::Display;
use std::path::Path;

use quorate_model::problem::Problem;
use quorate_model::source::Place;
use quorate_remote::process::ProcessError;

pub(crate) type Result<T, E = ArtifactError> = std::result::Result<T, E>;

/// Why something could not be downloaded or built.
#[derive(Debug, thiserror::Error)]
pub enum ArtifactError {
    /// The user interrupted it.
    #[error("interrupted: start it again to continue")]
    Cancelled,
    /// A source cannot be used, for example because it does not have the requested version. The
    /// next source is tried.
    #[error("{0}")]
    Unavailable(String),
    /// A source fails just now, or this host does not trust it yet. The next source is tried, but
    /// this is no reason to take another version of Kubernetes.
    #[error("{0}")]
    Temporary(String),
    /// A build needs root, which is not available without a password. Holds sudo's error message.
    #[error("{}", Problem::new(format!("cannot become root: {}", .0), NEEDS_ROOT))]
    NeedsRoot(String),
    /// Anything else: what is wrong, and how to fix it.
    #[error("{0}")]
    Failed(String),
}

impl ArtifactError {
    pub(crate) fn new(problem: impl Display, fix: impl Display) -> Self {
        Self::Failed(Problem::new(problem, fix).into())
    }

    /// Puts the place that asks for the artifact in front of the message.
    pub(crate) fn at(self, place: &Place) -> Self {
        match self {
            Self::Cancelled | Self::NeedsRoot(_) => self,
            Self::Unavailable(message) => Self::Unavailable(format!("{place}: {message}")),
            Self::Temporary(message) => Self::Temporary(format!("{place}: {message}")),
            Self::Failed(message) => Self::Failed(format!("{place}: {message}")),
        }
    }

    /// For `map_err`: adds the operation and the file to an I/O error.
    pub(crate) fn file(what: &str, path: &Path) -> impl FnOnce(std::io::Error) -> Self {
        let problem = format!("failed to {what} {}", path.display());
        move |error| match error.kind() {
            std::io::ErrorKind::StorageFull => Self::new(format!("{problem}: {error}"), DISK_FULL),
            _ => Self::Failed(format!("{problem}: {error}")),
        }
    }

    /// For `map_err`: adds the purpose of a program to its error, and the fix if its output
    /// contains a known error.
    pub(crate) fn command(what: &str) -> impl FnOnce(ProcessError) -> Self {
        let problem = format!("failed to {what}");
        move |error| match error.tail().iter().find_map(|line| known_fix(line)) {
            _ if error.is_cancelled() => Self::Cancelled,
            Some(fix) => Self::new(format!("{problem}: {error}"), fix),
            None => Self::Failed(format!("{problem}: {error}")),
        }
    }
}

/// Errors that programs print, and how to fix them.
const KNOWN: &[(&[&str], &str)] = &[
    (
        &["No space left on device", "no space left on device"],
        DISK_FULL,
    ),
    (
        &[
            "Cannot connect to the Docker daemon",
            "failed to connect to the docker API",
            "permission denied while trying to connect",
        ],
        "start the docker daemon, or join the group docker and log in again: `sudo usermod -aG docker $USER`",
    ),
    (
        &[
            "Temporary failure resolving",
            "Could not resolve",
            "Unable to connect",
            "Could not connect",
            "Failed to fetch",
            "unable to download",
            "Couldn't download",
            "Failed getting release file",
            "connection timed out",
        ],
        "this host cannot reach its Debian mirror: make `apt-get update` work here, or name another mirror in \
         QUORATE_DEBIAN_MIRROR",
    ),
    (
        &[
            "Keyring-based check was requested",
            "specified keyring file",
            "gpgv not installed",
        ],
        "install the keys that Debian's packages are signed with: `apt-get install --no-install-recommends \
         debian-archive-keyring gpgv`",
    ),
    (
        &["a password is required", "a terminal is required"],
        NEEDS_ROOT,
    ),
];

fn known_fix(line: &str) -> Option<&'static str> {
    let known = KNOWN
        .iter()
        .find(|(errors, _)| errors.iter().any(|error| line.contains(error)));
    known.map(|(_, fix)| *fix)
}

const DISK_FULL: &str = "the disk is full: free some space, or move the cache with QUORATE_CACHE. The next attempt continues \
                         from here";

const NEEDS_ROOT: &str = "building a box or node image needs root for chroot and mounts: run `quorate setup fetch` \
                          in a terminal, where sudo can ask for your password";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_error_says_what_is_wrong_and_how_to_fix_it() {
        let errors = [
            ArtifactError::Cancelled,
            ArtifactError::file("write", Path::new("/c/k"))(std::io::ErrorKind::StorageFull.into()),
            ArtifactError::file("read", Path::new("/c/k"))(std::io::ErrorKind::NotFound.into()),
            ArtifactError::NeedsRoot("sudo: a password is required".into()),
        ];
        let texts: Vec<String> = errors.iter().map(ToString::to_string).collect();
        insta::assert_snapshot!(texts.join("\n\n"));
    }

    #[test]
    fn known_errors_of_programs_have_a_fix() {
        for (line, part) in [
            (
                "tar: x: Cannot write: No space left on device",
                Some("disk is full"),
            ),
            (
                "Error processing tar file: write /x: no space left on device",
                Some("disk is full"),
            ),
            (
                "Err:1 http://m bookworm InRelease  Temporary failure resolving 'm'",
                Some("mirror"),
            ),
            (
                "E: Failed getting release file http://m/dists/bookworm/Release",
                Some("mirror"),
            ),
            (
                "Cannot connect to the Docker daemon at unix:///var/run/docker.sock.",
                Some("docker daemon"),
            ),
            (
                "E: Keyring-based check was requested; aborting accordingly",
                Some("debian-archive-keyring"),
            ),
            (
                "E: specified keyring file (/usr/share/keyrings/k.gpg) not found",
                Some("debian-archive-keyring"),
            ),
            ("sudo: a password is required", Some("root")),
            ("cmd/kubelet/app/server.go:1:1: expected 'package'", None),
        ] {
            let fix = known_fix(line);
            assert_eq!(fix.is_some(), part.is_some(), "{line}");
            assert!(
                part.is_none_or(|part| fix.is_some_and(|fix| fix.contains(part))),
                "{line}"
            );
        }
    }
}
