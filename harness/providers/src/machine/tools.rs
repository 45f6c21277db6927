//! Host checks that several providers share: required tools and CPU virtualization support.

use super::finding::{HostCheck, Status};
use super::host::Host;
use crate::artifact::tools::{MACHINES, SKOPEO, Tool, VAGRANT, all_missing};

/// HashiCorp's installation instructions. Ubuntu and Debian testing no longer package Vagrant.
pub(super) const VAGRANT_SITE: &str = "https://developer.hashicorp.com/vagrant/install";

/// Checks the tools that every provider needs.
pub(super) fn findings(host: &Host) -> Vec<HostCheck> {
    let check = |tool: &Tool| {
        let Tool { name, purpose, .. } = tool;
        if host.has(name) {
            return HostCheck::ok(name, "installed");
        }
        let found = format!("{name} is not on the PATH; Quorate needs it to {purpose}");
        let fix = if *tool == VAGRANT {
            format!("install it with `quorate setup`, or from {VAGRANT_SITE}")
        } else {
            install(tool)
        };
        HostCheck::new(name, Status::Missing, found, fix)
    };
    MACHINES.iter().map(check).collect()
}

/// Checks skopeo, which downloads container images for pods.
pub(super) async fn images(host: &Host) -> HostCheck {
    let help = host.run(SKOPEO.name, &["copy", "--help"]).await;
    if help.is_ok_and(|output| !output.stdout.contains("--preserve-digests")) {
        let found = "skopeo is too old, so pods can only use the images that come with Quorate";
        return HostCheck::new(
            SKOPEO.name,
            Status::Limited,
            found,
            "install skopeo 1.6 or newer, for example from conda-forge",
        );
    }
    if host.has(SKOPEO.name) {
        return HostCheck::ok(SKOPEO.name, "installed");
    }
    let found = "skopeo is not on the PATH, so pods can only use the images that come with Quorate";
    HostCheck::new(SKOPEO.name, Status::Limited, found, install(&SKOPEO))
}

/// Checks the tools that build the node image. `more` lists those specific to the image format.
pub(super) fn build(host: &Host, more: &[Tool]) -> HostCheck {
    let part = "build tools";
    match all_missing(more, |tool| host.has_tool(tool)) {
        None => HostCheck::ok(part, "installed"),
        Some((missing, fix)) => {
            let found =
                format!("without {missing}, Quorate can only use a node image from the cache");
            HostCheck::new(part, Status::Limited, found, fix)
        }
    }
}

/// Returns installation instructions for a tool.
pub(super) fn install(Tool { package, .. }: &Tool) -> String {
    format!("install it with `quorate setup`, or with `sudo apt-get install {package}`")
}

/// Checks for hardware virtualization support. Returns `None` if `/proc/cpuinfo` is unreadable.
pub(super) fn virtualization(host: &Host) -> Option<HostCheck> {
    let cpus = host.read("/proc/cpuinfo")?;
    let flags = cpus
        .lines()
        .find_map(|line| line.strip_prefix("flags"))
        .unwrap_or_default();
    let has = |flag: &str| flags.split_whitespace().any(|word| word == flag);
    let part = "processor";
    if has("vmx") || has("svm") {
        return Some(HostCheck::ok(part, "supports virtualization"));
    }
    let fix = if has("hypervisor") {
        "this host is itself a virtual machine: enable nested virtualization in its hypervisor"
    } else {
        "enable VT-x (Intel), or AMD-V or SVM (AMD), in the firmware settings"
    };
    let found = "the processor does not support virtualization, or it is disabled (no vmx or svm in /proc/cpuinfo)";
    Some(HostCheck::new(part, Status::Missing, found, fix))
}
