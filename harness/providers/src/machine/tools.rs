//! Checks for requirements that several providers share: tools, and a processor that can run
//! virtual machines.

use super::finding::{Finding, Status};
use super::host::Host;
use crate::artifact::tools::{MACHINES, SKOPEO, Tool, VAGRANT, all_missing};

/// Where HashiCorp explains how to install Vagrant. Ubuntu and Debian testing no longer have a
/// package of it.
pub(super) const VAGRANT_SITE: &str = "https://developer.hashicorp.com/vagrant/install";

/// Checks the tools that every provider needs.
pub(super) fn findings(host: &Host) -> Vec<Finding> {
    let check = |tool: &Tool| {
        let Tool { name, purpose, .. } = tool;
        if host.has(name) {
            return Finding::ok(name, "installed");
        }
        let found = format!("{name} is not on the PATH; Quorate needs it to {purpose}");
        let fix = if *tool == VAGRANT {
            format!("install it with `quorate setup`, or from {VAGRANT_SITE}")
        } else {
            install(tool)
        };
        Finding::new(name, Status::Missing, found, fix)
    };
    MACHINES.iter().map(check).collect()
}

/// Checks the tool that gets the images of pods.
pub(super) async fn images(host: &Host) -> Finding {
    let help = host.run(SKOPEO.name, &["copy", "--help"]).await;
    if help.is_ok_and(|it| !it.stdout.contains("--preserve-digests")) {
        let found = "skopeo is too old, so pods can only use the images that come with Quorate";
        return Finding::new(
            SKOPEO.name,
            Status::Limited,
            found,
            "install skopeo 1.6 or newer, for example from conda-forge",
        );
    }
    if host.has(SKOPEO.name) {
        return Finding::ok(SKOPEO.name, "installed");
    }
    let found = "skopeo is not on the PATH, so pods can only use the images that come with Quorate";
    Finding::new(SKOPEO.name, Status::Limited, found, install(&SKOPEO))
}

/// Checks the tools that build the node image. `more` are those for the provider's form of it.
pub(super) fn build(host: &Host, more: &[Tool]) -> Finding {
    let part = "build tools";
    match all_missing(more, |tool| host.has_tool(tool)) {
        None => Finding::ok(part, "installed"),
        Some((missing, fix)) => {
            let found =
                format!("without {missing}, Quorate can only use a node image from the cache");
            Finding::new(part, Status::Limited, found, fix)
        }
    }
}

/// How to install a tool.
pub(super) fn install(Tool { package, .. }: &Tool) -> String {
    format!("install it with `quorate setup`, or with `sudo apt-get install {package}`")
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
