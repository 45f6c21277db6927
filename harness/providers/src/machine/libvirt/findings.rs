//! Host checks for the libvirt provider: virsh, the daemon, the storage pool, the Vagrant plugin,
//! KVM and memory.

use quorate_model::Cluster;

use super::URI;
use crate::artifact::tools::LIBVIRT;
use crate::machine::finding::{HostCheck, Status};
use crate::machine::host::Host;
use crate::machine::{memory, tools};

const PLUGIN: &str = crate::artifact::tools::PLUGIN.name;
const INSTALL: &str = "install it with `quorate setup --provider libvirt`";

pub(super) async fn all(host: &Host, cluster: Option<&Cluster>) -> Vec<HostCheck> {
    if !host.has("virsh") {
        let packages: Vec<&str> = LIBVIRT.iter().map(|tool| tool.package).collect();
        let packages = packages.join(" ");
        return vec![HostCheck::new(
            "libvirt",
            Status::Missing,
            "virsh is not on the PATH",
            format!("{INSTALL}, or with `sudo apt-get install {packages}`"),
        )];
    }
    let mut findings = vec![daemon(host).await];
    if !findings[0].blocks() {
        findings.extend(pool(host).await);
        findings.push(kvm(host));
    }
    if host.has("vagrant") {
        findings.push(plugin(host).await);
    }
    findings.extend(cluster.and_then(|cluster| memory::findings(host, cluster, Status::Unusable)));
    findings
}

async fn daemon(host: &Host) -> HostCheck {
    let part = "libvirt";
    let Err(error) = host
        .run("virsh", &["--connect", URI, "version", "--daemon"])
        .await
    else {
        return HostCheck::ok(part, format!("the daemon is running at {URI}"));
    };
    let message = error.tail().join(" ");
    let (found, fix) =
        if message.contains("Permission denied") || message.contains("authentication") {
            let fix = "run `sudo usermod -aG libvirt $USER` and log in again";
            (
                format!("permission denied while connecting to libvirt at {URI}: {message}"),
                fix,
            )
        } else {
            let fix = "start it, for example with `sudo systemctl start libvirtd`";
            (
                format!("the libvirt daemon is not responding at {URI}: {message}"),
                fix,
            )
        };
    HostCheck::new(part, Status::Unusable, found, fix)
}

/// Checks the `default` pool. vagrant-libvirt creates a missing pool, but does not start an
/// inactive one.
async fn pool(host: &Host) -> Option<HostCheck> {
    let part = "storage pool";
    let output = host
        .run("virsh", &["--connect", URI, "pool-info", "default"])
        .await
        .ok()?;
    let state = output
        .stdout
        .lines()
        .find_map(|line| line.trim().strip_prefix("State:"))?
        .trim();
    if state == "running" {
        return Some(HostCheck::ok(part, "the pool `default` is active"));
    }
    let fix = format!("run `virsh --connect {URI} pool-start default`");
    Some(HostCheck::new(
        part,
        Status::Unusable,
        format!("the storage pool `default` is {state}"),
        fix,
    ))
}

pub(in crate::machine) async fn has_plugin(host: &Host) -> bool {
    let plugins = host.run("vagrant", &["plugin", "list"]).await;
    plugins.is_ok_and(|output| {
        output
            .stdout
            .lines()
            .any(|line| line.trim().starts_with(PLUGIN))
    })
}

async fn plugin(host: &Host) -> HostCheck {
    if has_plugin(host).await {
        return HostCheck::ok(PLUGIN, "installed");
    }
    let fix = format!("{INSTALL}, or with `vagrant plugin install {PLUGIN}`");
    HostCheck::new(
        PLUGIN,
        Status::Missing,
        format!("the Vagrant plugin {PLUGIN} is not installed"),
        fix,
    )
}

/// Checks both `/dev/kvm` and CPU support, because some hosts have one without the other.
fn kvm(host: &Host) -> HostCheck {
    let disabled = tools::virtualization(host).filter(HostCheck::blocks);
    if host.has_file("/dev/kvm") && disabled.is_none() {
        return HostCheck::ok("KVM", "available");
    }
    let fix = disabled
        .and_then(|finding| finding.fix)
        .unwrap_or_else(|| "run `sudo modprobe kvm_intel` (or `kvm_amd`)".into());
    HostCheck::new("KVM", Status::Unusable, "KVM is not available", fix)
}
