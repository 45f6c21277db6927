//! The files and tools of a host. Checks access them through [`Host`], so that tests can use a fake
//! host.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use quorate_remote::process::{Command, Output, ProcessError};
use semver::Version;

use crate::artifact::tools::Tool;

/// How long a tool may take to answer. Vagrant needs a second, and several on a busy host.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A host: the root of its file system, and its PATH.
#[derive(Debug, Clone)]
pub struct Host {
    root: PathBuf,
    path: Option<OsString>,
}

impl Host {
    /// The host that Quorate runs on.
    pub fn here() -> Self {
        Self {
            root: "/".into(),
            path: None,
        }
    }

    /// A fake host with its files under `root` and the PATH `path`.
    pub fn at(root: impl Into<PathBuf>, path: impl Into<OsString>) -> Self {
        Self {
            root: root.into(),
            path: Some(path.into()),
        }
    }

    /// The real path of a file on the host.
    pub(super) fn file(&self, path: &str) -> PathBuf {
        self.root.join(path.trim_start_matches('/'))
    }

    /// Whether a file or directory exists.
    pub(super) fn has_file(&self, path: &str) -> bool {
        self.file(path).exists()
    }

    /// Reads a file. `None` if it cannot be read.
    pub(super) fn read(&self, path: &str) -> Option<String> {
        std::fs::read_to_string(self.file(path)).ok()
    }

    /// Whether a tool is on the PATH.
    pub fn has(&self, tool: &str) -> bool {
        self.find(tool).is_some()
    }

    /// Whether a tool is installed, even if only root has it on the PATH.
    pub(super) fn has_tool(&self, tool: &Tool) -> bool {
        let is_on_path = !tool.name.contains('/') && self.has(tool.name);
        is_on_path || self.has_file(&tool.path().to_string_lossy())
    }

    fn find(&self, tool: &str) -> Option<PathBuf> {
        let path = self.path.clone().or_else(|| std::env::var_os("PATH"))?;
        std::env::split_paths(&path)
            .map(|directory| directory.join(tool))
            .find(|file| file.is_file())
    }

    /// Runs a tool. Its output is in English.
    pub(super) async fn run(&self, tool: &str, args: &[&str]) -> Result<Output, ProcessError> {
        let missing = || ProcessError::Start {
            program: tool.to_owned(),
            source: std::io::ErrorKind::NotFound.into(),
        };
        let program = self.find(tool).ok_or_else(missing)?;
        let command = Command::new(program)
            .args(args)
            .label(format!("{tool} {}", args.join(" ")))
            .deadline(TIMEOUT);
        command
            .env("LC_ALL", "C")
            .env("VAGRANT_CHECKPOINT_DISABLE", "1")
            .output()
            .await
    }

    /// The version of the kernel.
    pub(super) fn kernel(&self) -> Option<Version> {
        parse_version(self.read("/proc/sys/kernel/osrelease")?.trim())
    }
}

/// Parses the numbers at the start of a version, for example of `7.0.20r163906`, `6.18.44-fc-v669`
/// or `20.10.24+dfsg1`. Missing numbers are 0.
pub(super) fn parse_version(text: &str) -> Option<Version> {
    let end = text
        .find(|c: char| !c.is_ascii_digit() && c != '.')
        .unwrap_or(text.len());
    let mut numbers = text[..end].split('.').map(|number| number.parse().ok());
    let first = numbers.next()??;
    let mut next = || numbers.next().flatten().unwrap_or(0);
    Some(Version::new(first, next(), next()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suffixes_of_versions_are_ignored() {
        for (text, expected) in [
            ("7.0.20r163906", Some(Version::new(7, 0, 20))),
            ("7.0.16_Ubuntur162802", Some(Version::new(7, 0, 16))),
            ("2.4.2.dev", Some(Version::new(2, 4, 2))),
            ("6.18.44-fc-v669", Some(Version::new(6, 18, 44))),
            ("20.10.24+dfsg1", Some(Version::new(20, 10, 24))),
            ("6.12", Some(Version::new(6, 12, 0))),
            ("WARNING: The", None),
            ("", None),
        ] {
            assert_eq!(parse_version(text), expected, "{text}");
        }
        assert!(
            Version::new(6, 9, 0) < Version::new(6, 12, 0)
                && Version::new(6, 1, 50) < Version::new(7, 0, 0)
        );
    }

    #[tokio::test]
    async fn only_tools_on_the_hosts_own_path_are_run() {
        let directory = tempfile::tempdir().unwrap();
        let host = Host::at(directory.path(), directory.path());
        assert!(!host.has("sh"));
        assert!(host.run("no-such-tool", &[]).await.is_err());
        assert!(Host::here().has("sh"));
    }
}
