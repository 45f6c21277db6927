//! The tools that this host needs for builds, with the Debian packages that contain them.

use std::path::Path;

use super::error::{ArtifactError, Result};
use crate::process::is_on_path;

/// A program and its package.
pub(crate) type Tool = (&'static str, &'static str);

/// For the Debian tree of the node image.
pub(super) const TREE: &[Tool] = &[("mmdebstrap", "mmdebstrap"), ("unshare", "util-linux")];
/// For the node image.
pub(super) const IMAGE: &[Tool] = &[
    ("gcc", "gcc and libc6-dev"),
    ("jq", "jq"),
    ("unshare", "util-linux"),
    ("tar", "tar"),
];
/// For the Vagrant box, in addition to those for the node image.
pub(crate) const BOX: &[Tool] = &[
    ("apt-get", "apt"),
    ("mke2fs", "e2fsprogs"),
    ("qemu-img", "qemu-utils"),
    ("ssh-keygen", "openssh-client"),
];
/// For the bundle of virtual machines, in addition to those for the node image.
pub(super) const BUNDLE: &[Tool] = &[("apt-get", "apt"), ("dpkg-deb", "dpkg")];
/// For the images of pods, other than those in the node image.
pub(super) const IMAGES: &[Tool] = &[("skopeo", "skopeo")];
/// For Kubernetes from Debian's source package.
pub(super) const DEBIAN: &[Tool] = &[
    ("dpkg", "dpkg"),
    ("flock", "util-linux"),
    ("apt-get", "apt"),
];

/// Fails if a tool is missing. `what` is the work that needs the tools, as a phrase that fits after
/// "cannot".
pub(super) fn require(what: &str, tools: &[Tool]) -> Result<()> {
    let Some((packages, fix)) = missing(tools, is_installed) else {
        return Ok(());
    };
    Err(ArtifactError::new(
        format!("cannot {what}: this host lacks {packages}"),
        fix,
    ))
}

/// What is [`missing`] for a build with an empty cache. `more` are tools that not every build
/// needs.
pub(crate) fn all_missing(more: &[Tool], has: impl Fn(&str) -> bool) -> Option<(String, String)> {
    missing(&[TREE, IMAGE, DEBIAN, more].concat(), has)
}

/// The packages of the missing tools, and the command that installs them.
fn missing(tools: &[Tool], has: impl Fn(&str) -> bool) -> Option<(String, String)> {
    let mut packages: Vec<&str> = tools
        .iter()
        .filter(|(tool, _)| !has(tool))
        .map(|(_, package)| *package)
        .collect();
    packages.sort_unstable();
    packages.dedup();
    let install = format!(
        "`apt-get install --no-install-recommends {}`",
        packages.join(" ").replace(" and ", " ")
    );
    (!packages.is_empty()).then(|| (packages.join(", "), install))
}

/// `/usr/sbin` is on root's PATH, but not on every user's.
fn is_installed(tool: &str) -> bool {
    is_on_path(tool) || Path::new("/usr/sbin").join(tool).is_file()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_missing_package_is_named_once() {
        let (missing, fix) = all_missing(&[], |tool| !["gcc", "unshare"].contains(&tool)).unwrap();
        assert_eq!(missing, "gcc and libc6-dev, util-linux");
        assert_eq!(
            fix,
            "`apt-get install --no-install-recommends gcc libc6-dev util-linux`"
        );
        assert_eq!(all_missing(BOX, |_| true), None);
    }
}
