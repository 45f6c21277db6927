//! Checks for requirements that several providers share: tools, and a processor that can run
//! virtual machines.

use super::finding::{Finding, Status};
use super::host::Host;
use crate::artifact::tools::{Tool, all_missing};

/// Where HashiCorp explains how to install Vagrant. Ubuntu and Debian testing no longer have a
/// package of it.
pub(super) const VAGRANT_SITE: &str = "https://developer.hashicorp.com/vagrant/install";

/// The tools that every provider needs: name, Debian package, purpose.
const TOOLS: &[(&str, &str, &str)] = &[
    ("vagrant", "vagrant", "create machines"),
    ("ssh", "openssh-client", "run commands on machines"),
    (
        "ssh-keygen",
        "openssh-client",
        "create the ssh key for machines",
    ),
    ("ip", "iproute2", "see which networks are in use"),
    ("setpriv", "util-linux", "stop its programs if it is killed"),
];

/// Checks the tools that every provider needs.
pub(super) fn findings(host: &Host) -> Vec<Finding> {
    let check = |&(tool, package, purpose): &(&str, &str, &str)| {
        if host.has(tool) {
            return Finding::ok(tool, "installed");
        }
        let found = format!("{tool} is not on the PATH; Quorate needs it to {purpose}");
        let fix = match tool {
            "vagrant" => format!(
                "install it from {VAGRANT_SITE}, or on Debian 12 and 13 with \
                 `sudo apt-get install vagrant`"
            ),
            _ => install(package),
        };
        Finding::new(tool, Status::Missing, found, fix)
    };
    TOOLS.iter().map(check).collect()
}

/// Checks the tool that gets the images of pods.
pub(super) fn images(host: &Host) -> Finding {
    if host.has("skopeo") {
        return Finding::ok("skopeo", "installed");
    }
    let found = "skopeo is not on the PATH, so pods can only use the images that come with Quorate";
    Finding::new("skopeo", Status::Limited, found, install("skopeo"))
}

/// Checks the tools that build the node image. `more` are those for the provider's form of it.
pub(super) fn build(host: &Host, more: &[Tool]) -> Finding {
    let part = "build tools";
    let has = |tool: &str| host.has(tool) || host.has_file(&format!("/usr/sbin/{tool}"));
    match all_missing(more, has) {
        None => Finding::ok(part, "installed"),
        Some((missing, fix)) => {
            let found =
                format!("without {missing}, Quorate can only use a node image from the cache");
            Finding::new(part, Status::Limited, found, fix)
        }
    }
}

/// How to install Debian packages.
pub(super) fn install(packages: &str) -> String {
    format!("install it, for example with `sudo apt-get install {packages}`")
}

/// Checks whether the processor can run virtual machines. `None` if the host does not report it.
pub(super) fn virtualization(host: &Host) -> Option<Finding> {
    let cpus = host.read("/proc/cpuinfo")?;
    let flags = cpus
        .lines()
        .find_map(|line| line.strip_prefix("flags"))
        .unwrap_or_default();
    let has = |flag: &str| flags.split_whitespace().any(|word| word == flag);
    let part = "processor";
    if has("vmx") || has("svm") {
        return Some(Finding::ok(part, "supports virtualization"));
    }
    let fix = if has("hypervisor") {
        "this host is a virtual machine itself: enable nested virtualization on its hypervisor"
    } else {
        "enable it in the firmware settings, where it is called VT-x (Intel), or AMD-V or SVM (AMD)"
    };
    let found = "the processor does not support virtualization, or it is disabled (no vmx or svm in /proc/cpuinfo)";
    Some(Finding::new(part, Status::Missing, found, fix))
}
