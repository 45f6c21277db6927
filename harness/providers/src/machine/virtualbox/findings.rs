//! Host checks for the VirtualBox provider: versions, kernel modules, CPU support, the host-only
//! network and memory.

use quorate_model::Cluster;
use semver::Version;

use super::networks;
use crate::machine::finding::{HostCheck, Status};
use crate::machine::host::{Host, parse_version};
use crate::machine::{memory, tools};

/// The oldest and newest supported versions of VirtualBox.
const SUPPORTED: (Version, Version) = (Version::new(6, 1, 0), Version::new(7, 2, u64::MAX));

/// Each VirtualBox version with the first Vagrant that supports it, from Vagrant's changelog.
const MIN_VAGRANT: &[(Version, Version)] = &[
    (Version::new(7, 2, 0), Version::new(2, 4, 9)),
    (Version::new(7, 1, 0), Version::new(2, 4, 2)),
    (Version::new(7, 0, 0), Version::new(2, 3, 2)),
    (Version::new(6, 1, 0), Version::new(2, 2, 7)),
];

/// Since this kernel version, KVM claims hardware virtualization as soon as its module is loaded,
/// rather than when its first VM starts. See `kvm.enable_virt_at_load` in
/// <https://docs.kernel.org/admin-guide/kernel-parameters.html>.
const KVM_AT_LOAD: Version = Version::new(6, 12, 0);
/// Every VirtualBox release since this one can share the processor with a recent KVM.
const SHARES_WITH_KVM: Version = Version::new(7, 2, 6);
/// The EFI variable whose last byte is 1 if Secure Boot is enabled.
const SECURE_BOOT: &str =
    "/sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c";

pub(super) async fn all(host: &Host, cluster: Option<&Cluster>) -> Vec<HostCheck> {
    if !host.has("VBoxManage") {
        let fix = "install VirtualBox from https://www.virtualbox.org/wiki/Linux_Downloads";
        return vec![HostCheck::new(
            "VirtualBox",
            Status::Missing,
            "VBoxManage is not on the PATH",
            fix,
        )];
    }
    let Some(version) = virtualbox_version(host).await else {
        let found = "`VBoxManage --version` does not print a version";
        return vec![HostCheck::new(
            "VirtualBox",
            Status::Unusable,
            found,
            "reinstall VirtualBox",
        )];
    };
    let mut findings = vec![check_version(&version)];
    findings.extend(vagrant(host, &version).await);
    findings.extend(
        [
            ("/dev/vboxdrv", "vboxdrv"),
            ("/dev/vboxnetctl", "vboxnetadp"),
            // Connects the machines to the host-only interface. It has no device.
            ("/sys/module/vboxnetflt", "vboxnetflt"),
        ]
        .map(|driver| module(host, driver)),
    );
    findings.extend(tools::virtualization(host));
    findings.extend(kvm(host, &version));
    if let Some(cluster) = cluster {
        findings.push(networks::finding(host, &version, cluster.network));
        findings.extend(memory::findings(host, cluster, Status::Unusable));
    }
    findings
}

/// The installed version of VirtualBox, if `VBoxManage` reports one.
pub(in crate::machine) async fn virtualbox_version(host: &Host) -> Option<Version> {
    version_in(&host.run("VBoxManage", &["--version"]).await.ok()?.stdout)
}

/// The installed version of Vagrant, if `vagrant` reports one.
pub(in crate::machine) async fn vagrant_version(host: &Host) -> Option<Version> {
    let output = host.run("vagrant", &["--version"]).await.ok()?.stdout;
    output
        .lines()
        .find_map(|line| parse_version(line.trim().strip_prefix("Vagrant ")?))
}

/// The oldest Vagrant that supports a version of VirtualBox. `None` before VirtualBox 6.1.
pub(in crate::machine) fn required_vagrant(virtualbox: &Version) -> Option<&'static Version> {
    let (_, required) = MIN_VAGRANT.iter().find(|(since, _)| virtualbox >= since)?;
    Some(required)
}

/// Parses the last line that starts with a version, such as `7.0.20r163906`. VBoxManage may print
/// warnings first.
fn version_in(output: &str) -> Option<Version> {
    output
        .lines()
        .rev()
        .find_map(|line| parse_version(line.trim()))
}

fn check_version(version: &Version) -> HostCheck {
    let part = "VirtualBox";
    let (oldest, newest) = SUPPORTED;
    if *version < oldest {
        let found = format!("VirtualBox {version} is too old");
        HostCheck::new(
            part,
            Status::TooOld,
            found,
            "install VirtualBox 6.1 or newer",
        )
    } else if *version > newest {
        let found =
            format!("VirtualBox {version} is newer than the supported versions (6.1 to 7.2)");
        HostCheck::new(
            part,
            Status::Limited,
            found,
            "if machines fail to start, upgrade Quorate",
        )
    } else {
        HostCheck::ok(part, format!("VirtualBox {version}"))
    }
}

/// Checks that the installed Vagrant supports this version of VirtualBox.
async fn vagrant(host: &Host, virtualbox: &Version) -> Option<HostCheck> {
    let vagrant = vagrant_version(host).await?;
    let needed = required_vagrant(virtualbox)?;
    if vagrant >= *needed {
        return Some(HostCheck::ok(
            "Vagrant",
            format!("Vagrant {vagrant} supports VirtualBox {virtualbox}"),
        ));
    }
    let found = format!("Vagrant {vagrant} does not support VirtualBox {virtualbox}");
    let fix = format!(
        "run `quorate setup --provider virtualbox`, or install Vagrant {needed} or newer from {}",
        tools::VAGRANT_SITE
    );
    Some(HostCheck::new("Vagrant", Status::TooOld, found, fix))
}

fn module(host: &Host, (file, module): (&str, &str)) -> HostCheck {
    if host.has_file(file) {
        return HostCheck::ok(module, "the kernel module is loaded");
    }
    // Only Oracle's packages include vboxconfig. Distribution packages use DKMS.
    let (build, key) = if host.has_file("/sbin/vboxconfig") {
        (
            "`sudo /sbin/vboxconfig`",
            ". If that file does not exist, `sudo /sbin/vboxconfig` prints the steps to create it",
        )
    } else {
        (
            "`sudo apt-get install --reinstall linux-headers-$(uname -r) virtualbox-dkms`",
            ", or /var/lib/dkms/mok.pub with Debian's DKMS",
        )
    };
    let mut fix = format!(
        "run `sudo modprobe {module}`; if the module does not exist, build it with {build}"
    );
    if host
        .read(SECURE_BOOT)
        .is_some_and(|variable| variable.ends_with('\u{1}'))
    {
        fix += ". Secure Boot is enabled, so the kernel only loads signed modules: enroll the signing key \
                with `sudo mokutil --import KEY` and reboot. KEY is /var/lib/shim-signed/mok/MOK.der";
        fix += key;
    }
    HostCheck::new(
        module,
        Status::Unusable,
        format!("VirtualBox's kernel module {module} is not loaded"),
        fix,
    )
}

/// Checks whether KVM holds hardware virtualization, which prevents VirtualBox from using it.
fn kvm(host: &Host, virtualbox: &Version) -> Option<HostCheck> {
    let module = ["kvm_intel", "kvm_amd"]
        .into_iter()
        .find(|module| host.has_file(&format!("/sys/module/{module}")))?;
    let kernel = host.kernel()?;
    let machines = host
        .read(&format!("/sys/module/{module}/refcnt"))
        .is_some_and(|count| count.trim() != "0");
    let at_load = kernel >= KVM_AT_LOAD
        && host
            .read("/sys/module/kvm/parameters/enable_virt_at_load")
            .is_none_or(|set| set.trim() != "N");
    let shared = shares_with_kvm(virtualbox, &kernel, module == "kvm_amd");
    if shared || !(machines || at_load) {
        return Some(HostCheck::ok("KVM", "does not block VirtualBox"));
    }
    let found = "KVM is using hardware virtualization, so VirtualBox cannot start machines";
    let mut fix = format!(
        "shut down all KVM machines (see `virsh list`), then run `sudo modprobe -r {module} kvm`. \
         To make this permanent, boot with `kvm.enable_virt_at_load=0`"
    );
    if shares_with_kvm(&SHARES_WITH_KVM, &kernel, module == "kvm_amd") {
        fix += &format!(". Alternatively, install VirtualBox {SHARES_WITH_KVM} or newer");
    }
    Some(HostCheck::new("KVM", Status::Conflict, found, fix))
}

/// Whether VirtualBox's driver asks KVM for hardware virtualization, instead of competing for it.
/// See `SUPDRV_LINUX_HAS_KVM_HWVIRT_API` in each release's `SUPDrv-linux.c`.
fn shares_with_kvm(virtualbox: &Version, kernel: &Version, is_amd: bool) -> bool {
    if *kernel < Version::new(6, 16, 0) {
        return false;
    }
    match (virtualbox.major, virtualbox.minor, virtualbox.patch) {
        (7, 1, 18..) => true,
        // For AMD, see https://github.com/VirtualBox/virtualbox/issues/81.
        (7, 2, 2..6) => !is_amd && *kernel < Version::new(6, 18, 0),
        _ => *virtualbox >= SHARES_WITH_KVM,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sharing_with_kvm_depends_on_both_versions_and_the_processor() {
        for (virtualbox, kernel, on_intel, on_amd) in [
            ("7.1.16", "6.16", false, false),
            ("7.1.18", "6.15.9", false, false),
            ("7.1.18", "6.16", true, true),
            ("7.1.18", "6.18", true, true),
            ("7.2.0", "6.16", false, false),
            ("7.2.4", "6.17.13", true, false),
            ("7.2.4", "6.18", false, false),
            ("7.2.6", "6.12", false, false),
            ("7.2.6", "6.18", true, true),
            ("7.3.0", "7.0", true, true),
        ] {
            let [virtualbox, kernel] =
                [virtualbox, kernel].map(|text| parse_version(text).unwrap());
            let shares = [false, true].map(|is_amd| shares_with_kvm(&virtualbox, &kernel, is_amd));
            assert_eq!(shares, [on_intel, on_amd], "{virtualbox} on {kernel}");
        }
    }

    /// `warned` was recorded from Debian's 7.2.22 without its kernel module. The other samples are
    /// from public logs. VBoxManage prints warnings to stdout.
    #[test]
    fn version_in_skips_warnings() {
        let warned = "WARNING: The character device /dev/vboxdrv does not exist.\n\t Please install the virtualbox-dkms \
                      package and the appropriate\n\t headers, most likely linux-headers-v669.\n\n\t You will not be able to \
                      start VMs until this problem is fixed.\n7.2.22_Debianr175245\n";
        let other_user = "WARNING: Environment variable LOGNAME or USER does not correspond to effective user id.\n7.1.4r165100\n";
        for (output, expected) in [
            ("6.1.22r144080\n", Some(Version::new(6, 1, 22))),
            ("6.1.50_Ubuntur161033\n", Some(Version::new(6, 1, 50))),
            ("7.0.14r161095\n", Some(Version::new(7, 0, 14))),
            ("7.0.16_Ubuntur162802\n", Some(Version::new(7, 0, 16))),
            (other_user, Some(Version::new(7, 1, 4))),
            ("7.2.0r170228\n", Some(Version::new(7, 2, 0))),
            (warned, Some(Version::new(7, 2, 22))),
            ("command not found\n", None),
        ] {
            assert_eq!(version_in(output), expected, "{output}");
        }
    }
}
