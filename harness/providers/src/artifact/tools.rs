//! The one list of what this host needs. `quorate setup` installs it, and `quorate doctor` and the
//! builds check it.

use std::path::{Path, PathBuf};

use quorate_remote::process::is_on_path;

use super::error::{ArtifactError, Result};

/// A program or a file that Quorate needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Tool {
    /// The name of the program, or the path of the file.
    pub(crate) name: &'static str,
    /// Its package in Debian.
    pub(crate) package: &'static str,
    /// What Quorate needs it for, as a phrase that fits after "to".
    pub(crate) purpose: &'static str,
}

const fn tool(name: &'static str, package: &'static str, purpose: &'static str) -> Tool {
    Tool {
        name,
        package,
        purpose,
    }
}

const BUILD: &str = "build the image of the machines";
const BUILD_VM: &str = "build virtual machines";
const BUILD_PLUGIN: &str = "build Vagrant's plugin for libvirt";
const CONTAINERS: &str = "run machines as containers";
const VMS: &str = "run virtual machines";

pub(crate) const VAGRANT: Tool = tool("vagrant", "vagrant", "create machines");
/// For every provider.
pub(crate) const MACHINES: &[Tool] = &[
    VAGRANT,
    tool("ssh", "openssh-client", "run commands on machines"),
    tool(
        "ssh-keygen",
        "openssh-client",
        "create the ssh key for machines",
    ),
    tool("ip", "iproute2", "see which networks are in use"),
    tool("setpriv", "util-linux", "stop its programs if it is killed"),
];
/// For the Debian tree of the node image.
pub(crate) const TREE: &[Tool] = &[
    tool("mmdebstrap", "mmdebstrap", BUILD),
    tool("unshare", "util-linux", BUILD),
];
/// For the node image.
pub(crate) const IMAGE: &[Tool] = &[
    tool("jq", "jq", BUILD),
    tool("unshare", "util-linux", BUILD),
    tool("tar", "tar", BUILD),
];
/// For the Vagrant box, in addition to those for the node image.
pub(crate) const BOX: &[Tool] = &[
    tool("apt-get", "apt", BUILD_VM),
    tool("mke2fs", "e2fsprogs", BUILD_VM),
    tool("qemu-img", "qemu-utils", BUILD_VM),
    tool("ssh-keygen", "openssh-client", BUILD_VM),
];
/// For the bundle of virtual machines, in addition to those for the node image.
pub(super) const BUNDLE: &[Tool] = &[
    tool("apt-get", "apt", BUILD_VM),
    tool("dpkg-deb", "dpkg", BUILD_VM),
];
/// For the images of pods, other than those in the node image.
pub(crate) const SKOPEO: Tool = tool("skopeo", "skopeo", "get the images of pods");

pub(crate) const DOCKER: Tool = tool("docker", "docker.io", CONTAINERS);
/// Only needed if no daemon answers.
pub(crate) const DOCKER_DAEMON: Tool = tool("dockerd", "docker.io", CONTAINERS);
pub(crate) const NFT: Tool = tool("nft", "nftables", "fence the machines in");
/// For the kernel settings that Quorate changes for containers.
pub(crate) const SYSCTL: Tool = tool("sysctl", "procps", "raise and restore the inotify limit");

/// For the provider libvirt.
pub(crate) const LIBVIRT: &[Tool] = &[
    tool("libvirtd", "libvirt-daemon-system", VMS),
    tool("virsh", "libvirt-clients", VMS),
    tool("qemu-system-x86_64", "qemu-system-x86", VMS),
    tool("dnsmasq", "dnsmasq-base", VMS),
];
/// Vagrant's plugin for libvirt. Only Vagrant knows whether it is installed.
pub(crate) const PLUGIN: Tool = tool("vagrant-libvirt", "vagrant-libvirt", VMS);
/// For that plugin, on systems that have no package of it.
pub(crate) const PLUGIN_BUILD: &[Tool] = &[
    tool("gcc", "gcc", BUILD_PLUGIN),
    tool("/usr/include/stdlib.h", "libc6-dev", BUILD_PLUGIN),
    tool("make", "make", BUILD_PLUGIN),
    tool("pkg-config", "pkg-config", BUILD_PLUGIN),
    tool(
        "/usr/include/libvirt/libvirt.h",
        "libvirt-dev",
        BUILD_PLUGIN,
    ),
];

/// For joining the group of a provider.
pub(crate) const USERMOD: Tool = tool("usermod", "passwd", "add you to a group");
pub(crate) const SG: Tool = tool("sg", "login", "use that group without a new login");
/// Since Ubuntu 26.04. Older releases always have it.
pub(crate) const MOVED_SG: Tool = tool("sg", "util-linux-extra", SG.purpose);

impl Tool {
    /// Its path if it is a file, or else where it is if only root has it on the PATH.
    pub(crate) fn path(&self) -> PathBuf {
        Path::new("/usr/sbin").join(self.name)
    }
}

/// Fails if a tool is missing. `what` is the work that needs the tools, as a phrase that fits after
/// "cannot".
pub(super) fn require(what: &str, tools: &[Tool]) -> Result<()> {
    let is_installed = |tool: &Tool| is_on_path(tool.name) || tool.path().is_file();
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
pub(crate) fn all_missing(more: &[Tool], has: impl Fn(&Tool) -> bool) -> Option<(String, String)> {
    missing(&[TREE, IMAGE, more].concat(), has)
}

/// The packages of the missing tools, and how to install them.
fn missing(tools: &[Tool], has: impl Fn(&Tool) -> bool) -> Option<(String, String)> {
    let absent = tools.iter().filter(|tool| !has(tool));
    let mut packages: Vec<&str> = absent.map(|tool| tool.package).collect();
    packages.sort_unstable();
    packages.dedup();
    let install = format!(
        "run `quorate setup`, or `apt-get install --no-install-recommends {}`",
        packages.join(" ")
    );
    (!packages.is_empty()).then(|| (packages.join(", "), install))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_missing_package_is_named_once() {
        let has = |tool: &Tool| !["jq", "unshare"].contains(&tool.name);
        let (missing, fix) = all_missing(&[], has).unwrap();
        assert_eq!(missing, "jq, util-linux");
        assert!(fix.ends_with("--no-install-recommends jq util-linux`"));
        assert_eq!(all_missing(BOX, |_| true), None);
    }
}
