//! Tests `quorate doctor` on fake hosts. Each host is a directory of files and stub commands.
//!
//! The stubs' output is based on the documentation and source code of the real tools, not on
//! recordings.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Output;

use quorate_builder::topology::LoadOptions;
use quorate_engine::scenario::load_topology;
use quorate_model::Cluster;
use quorate_providers::machine::doctor::{HostFindings, examine};
use quorate_providers::machine::finding::{HostCheck, Status};
use quorate_providers::machine::host::Host;
use quorate_providers::machine::providers;
use tempfile::TempDir;

use crate::common;

/// A temporary directory that stands in for a host's root file system and `PATH`.
struct FakeHost(TempDir);

impl FakeHost {
    /// A host with the tools that all providers need.
    fn new(vagrant: &str) -> Self {
        let fake = Self(tempfile::tempdir().unwrap());
        fake.tool(
            "vagrant",
            &format!("case $1 in --version) echo Vagrant {vagrant} ;; plugin) echo 'No plugins installed.' ;; esac"),
        );
        fake.tool("unshare", "exit 0");
        for tool in [
            "ssh",
            "ssh-keygen",
            "setpriv",
            "apt-get",
            "dpkg",
            "flock",
            "jq",
            "skopeo",
            "mke2fs",
            "mmdebstrap",
            "nft",
            "qemu-img",
            "tar",
        ] {
            fake.tool(tool, "exit 1");
        }
        fake.tool(
            "ip",
            r#"echo '[{"dst":"default","dev":"eth0"},{"dst":"192.0.2.0/24","dev":"eth0"}]'"#,
        );
        fake.file(
            "proc/meminfo",
            "MemTotal: 16000000 kB\nMemAvailable: 8388608 kB\n",
        );
        fake.file(
            "proc/cpuinfo",
            "processor\t: 0\nflags\t\t: fpu vme sse2 vmx aes\n",
        );
        fake.file("proc/sys/kernel/osrelease", "6.1.0-38-amd64\n");
        fake
    }

    /// A host on which VirtualBox works.
    fn virtualbox(vagrant: &str, virtualbox: &str) -> Self {
        let fake = Self::new(vagrant);
        fake.vboxmanage(virtualbox, "");
        for file in ["dev/vboxdrv", "dev/vboxnetctl", "sys/module/vboxnetflt"] {
            fake.file(file, "");
        }
        fake.file("etc/vbox/networks.conf", "* 172.16.0.0/12\n");
        fake
    }

    fn vboxmanage(&self, version: &str, more: &str) {
        self.tool(
            "VBoxManage",
            &format!("case $1 in --version) echo {version} ;; {more} esac"),
        );
    }

    /// A host on which libvirt works.
    fn libvirt() -> Self {
        let fake = Self::new("2.3.4");
        fake.tool(
            "vagrant",
            "case $1 in --version) echo Vagrant 2.3.4 ;; plugin) echo 'vagrant-libvirt (0.11.2, system)' ;; esac",
        );
        fake.virsh(
            "echo 'Running against daemon: 9.0.0'",
            "echo 'Name: default'; echo 'State:          running'",
        );
        fake.file("dev/kvm", "");
        fake
    }

    fn virsh(&self, version: &str, pool: &str) {
        self.tool(
            "virsh",
            &format!("case $3 in version) {version} ;; pool-info) {pool} ;; esac"),
        );
    }

    /// A host on which Docker works.
    fn docker() -> Self {
        let fake = Self::new("2.3.4");
        fake.tool("docker", "echo 27.5.1");
        fake.tool("bash", "exit 0");
        fake.file("proc/sys/net/bridge", "");
        fake.file(
            "proc/cgroups",
            "#subsys_name\thierarchy\tnum_cgroups\tenabled\ncpu\t0\t90\t1\nmemory\t0\t90\t1\n",
        );
        fake.file(
            "sys/fs/cgroup/cgroup.controllers",
            "cpuset cpu io memory pids\n",
        );
        fake.file("dev/loop-control", "");
        fake
    }

    fn path(&self) -> PathBuf {
        self.0.path().join("bin")
    }

    fn tool(&self, name: &str, script: &str) {
        std::fs::create_dir_all(self.path()).unwrap();
        let file = self.path().join(name);
        std::fs::write(&file, format!("#!/bin/sh\n{script}\n")).unwrap();
        std::fs::set_permissions(file, std::fs::Permissions::from_mode(0o755)).unwrap();
    }

    fn file(&self, path: &str, text: &str) {
        let file = self.0.path().join(path);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, text).unwrap();
    }

    fn remove(&self, path: &str) {
        std::fs::remove_file(self.0.path().join(path)).unwrap();
    }

    fn host(&self) -> Host {
        Host::at(self.0.path(), self.path())
    }

    async fn examine(&self, provider: Option<&str>) -> HostFindings {
        examine(&self.host(), provider, &cluster()).await.unwrap()
    }

    /// Returns every finding for `provider` whose status is not OK.
    async fn problems(&self, provider: &str) -> Vec<HostCheck> {
        let examination = self.examine(Some(provider)).await;
        let findings = examination.host.into_iter().chain(
            examination
                .providers
                .into_iter()
                .flat_map(|provider| provider.findings),
        );
        findings
            .filter(|finding| finding.status != Status::Ok)
            .collect()
    }

    /// Asserts that the only problem concerns `part`, and returns its fix.
    async fn only_problem(&self, provider: &str, part: &str, status: Status) -> String {
        only_problem(&self.problems(provider).await, part, status)
    }
}

fn only_problem(problems: &[HostCheck], part: &str, status: Status) -> String {
    let [finding] = problems else {
        panic!("expected only {part}, got {problems:#?}")
    };
    assert_eq!(
        (finding.part.as_str(), finding.status),
        (part, status),
        "{finding:?}"
    );
    format!("{part}: {}\n", finding.fix.as_ref().unwrap())
}

/// The affected part, its expected status, and a function that introduces the problem.
type Case<'a> = (&'static str, Status, &'a dyn Fn(&FakeHost));

/// Returns the default cluster. The network is fixed, because real runs on this host may have
/// reserved networks that would affect the automatic choice.
fn cluster() -> Cluster {
    let network = Some("172.27.11.0/24".parse().unwrap());
    load_topology(
        None,
        &LoadOptions {
            network,
            ..LoadOptions::default()
        },
    )
    .unwrap()
}

#[tokio::test]
async fn examine_selects_a_provider_with_all_dependencies() {
    for (fake, provider) in [
        (FakeHost::virtualbox("2.2.7", "6.1.50r161033"), "virtualbox"),
        (FakeHost::virtualbox("2.3.4", "7.0.20r163906"), "virtualbox"),
        (FakeHost::virtualbox("2.4.2", "7.1.4r165100"), "virtualbox"),
        (FakeHost::virtualbox("2.4.9", "7.2.0r170228"), "virtualbox"),
        (FakeHost::libvirt(), "libvirt"),
    ] {
        assert_eq!(fake.problems(provider).await, [], "{provider}");
        assert_eq!(fake.examine(None).await.takes.as_deref(), Some(provider));
    }
    FakeHost::docker()
        .only_problem("docker", "skew-clock", Status::Limited)
        .await;
}

#[tokio::test]
async fn examine_requires_vagrant_to_support_the_virtualbox_version() {
    for (vagrant, virtualbox, needed) in [
        ("2.2.6", "6.1.28r147628", "2.2.7"),
        ("2.3.1", "7.0.6r155176", "2.3.2"),
        ("2.3.4", "7.1.0r164728", "2.4.2"),
        ("2.4.1", "7.1.4_Ubuntur165100", "2.4.2"),
        ("2.4.7", "7.2.0r170228", "2.4.9"),
    ] {
        let fake = FakeHost::virtualbox(vagrant, virtualbox);
        let fix = fake
            .only_problem("virtualbox", "Vagrant", Status::TooOld)
            .await;
        assert!(fix.contains(needed), "{fix}");
    }
    FakeHost::virtualbox("2.4.9", "7.3.0r180000")
        .only_problem("virtualbox", "VirtualBox", Status::Limited)
        .await;
    let fix = FakeHost::virtualbox("2.4.9", "6.0.24r139119")
        .only_problem("virtualbox", "VirtualBox", Status::TooOld)
        .await;
    assert!(fix.contains("6.1"), "{fix}");
}

#[tokio::test]
async fn examine_reports_virtualbox_problems() {
    let fake = || FakeHost::virtualbox("2.4.9", "7.0.20r163906");
    let missing = Status::Missing;
    let unusable = Status::Unusable;
    let conflict = Status::Conflict;
    let cases: [Case<'_>; 14] = [
        ("build tools", Status::Limited, &|fake| {
            fake.remove("bin/qemu-img");
        }),
        ("vagrant", missing, &|fake| {
            fake.remove("bin/vagrant");
        }),
        ("ssh", missing, &|fake| {
            fake.remove("bin/ssh");
        }),
        ("VirtualBox", missing, &|fake| {
            fake.remove("bin/VBoxManage");
        }),
        ("VirtualBox", unusable, &|fake| {
            fake.vboxmanage("no version at all", "");
        }),
        ("vboxdrv", unusable, &|fake| {
            fake.remove("dev/vboxdrv");
        }),
        ("vboxnetadp", unusable, &|fake| {
            fake.remove("dev/vboxnetctl");
        }),
        ("vboxnetflt", unusable, &|fake| {
            fake.remove("sys/module/vboxnetflt");
        }),
        ("host-only network", conflict, &|fake| {
            fake.file("etc/vbox/networks.conf", "* 10.0.0.0/8\n");
        }),
        ("memory", unusable, &|fake| {
            fake.file("proc/meminfo", "MemAvailable: 4194304 kB\n");
        }),
        ("processor", missing, &|fake| {
            fake.file("proc/cpuinfo", "flags\t\t: fpu sse2\n");
        }),
        ("processor", missing, &|fake| {
            fake.file("proc/cpuinfo", "flags\t\t: fpu hypervisor\n");
        }),
        ("network", conflict, &|fake| {
            fake.tool("ip", r#"echo '[{"dst":"172.16.0.0/12","dev":"tun0"}]'"#);
        }),
        ("network", unusable, &|fake| {
            fake.tool("ip", "echo what");
        }),
    ];
    let mut fixes = String::new();
    for (part, status, cause) in cases {
        let fake = fake();
        cause(&fake);
        fixes += &fake.only_problem("virtualbox", part, status).await;
    }
    insta::assert_snapshot!(fixes);
}

#[tokio::test]
async fn module_advice_mentions_signing_only_with_secure_boot() {
    let advice = async |secure_boot: char, is_from_oracle: bool| {
        let fake = FakeHost::virtualbox("2.4.9", "7.0.20r163906");
        if is_from_oracle {
            fake.file("sbin/vboxconfig", "");
        }
        fake.remove("dev/vboxdrv");
        fake.file(
            "sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c",
            &format!("\u{6}\0\0\0{secure_boot}"),
        );
        fake.only_problem("virtualbox", "vboxdrv", Status::Unusable)
            .await
    };
    let from_oracle = advice('\u{1}', true).await;
    assert!(from_oracle.contains("prints the steps"), "{from_oracle}");
    insta::assert_snapshot!(advice('\u{1}', false).await, @"vboxdrv: run `sudo modprobe vboxdrv`; if the module does not exist, build it with `sudo apt-get install --reinstall linux-headers-$(uname -r) virtualbox-dkms`. Secure Boot is enabled, so the kernel only loads signed modules: enroll the signing key with `sudo mokutil --import KEY` and reboot. KEY is /var/lib/shim-signed/mok/MOK.der, or /var/lib/dkms/mok.pub with Debian's DKMS");
    insta::assert_snapshot!(advice('\0', false).await, @"vboxdrv: run `sudo modprobe vboxdrv`; if the module does not exist, build it with `sudo apt-get install --reinstall linux-headers-$(uname -r) virtualbox-dkms`");
}

#[tokio::test]
async fn examine_reports_conflicts_between_virtualbox_and_kvm() {
    let host = |kernel: &str, at_load: Option<&str>, users: &str, virtualbox: &str| {
        let fake = FakeHost::virtualbox("2.4.9", virtualbox);
        fake.file("proc/sys/kernel/osrelease", kernel);
        fake.file("sys/module/kvm_amd/refcnt", users);
        if let Some(set) = at_load {
            fake.file("sys/module/kvm/parameters/enable_virt_at_load", set);
        }
        fake
    };
    let mut fixes = String::new();
    for (fake, is_conflict) in [
        (host("6.1.0-38-amd64\n", None, "0\n", "7.0.20r1"), false),
        (host("6.1.0-38-amd64\n", None, "3\n", "7.0.20r1"), true),
        (
            host("6.12.0-1-amd64\n", Some("Y\n"), "0\n", "7.1.4r1"),
            true,
        ),
        (host("6.12.0-1-amd64\n", None, "0\n", "7.1.4r1"), true),
        (
            host("6.12.0-1-amd64\n", Some("N\n"), "0\n", "7.1.4r1"),
            false,
        ),
        (
            host("6.16.0-1-amd64\n", Some("Y\n"), "0\n", "7.1.4r1"),
            true,
        ),
        (
            host("6.16.0-1-amd64\n", Some("Y\n"), "0\n", "7.2.4r1"),
            true,
        ),
        (
            host("6.16.0-1-amd64\n", Some("Y\n"), "0\n", "7.2.6r1"),
            false,
        ),
    ] {
        if is_conflict {
            fixes += &fake
                .only_problem("virtualbox", "KVM", Status::Conflict)
                .await;
        } else {
            assert_eq!(fake.problems("virtualbox").await, []);
        }
    }
    insta::assert_snapshot!(fixes);
}

#[tokio::test]
async fn examine_reports_libvirt_problems() {
    let missing = Status::Missing;
    let unusable = Status::Unusable;
    let version = "echo 'Using library: libvirt 9.0.0'";
    let cases: [Case<'_>; 8] = [
        ("libvirt", missing, &|fake| {
            fake.remove("bin/virsh");
        }),
        ("libvirt", unusable, &|fake| {
            fake.virsh("echo no socket >&2; exit 1", "true");
        }),
        ("libvirt", unusable, &|fake| {
            fake.virsh("echo Permission denied >&2; exit 1", "true");
        }),
        ("storage pool", unusable, &|fake| {
            fake.virsh(version, "echo 'State:  inactive'");
        }),
        ("KVM", unusable, &|fake| {
            fake.remove("dev/kvm");
        }),
        ("KVM", unusable, &|fake| {
            fake.file("proc/cpuinfo", "flags\t\t: fpu hypervisor\n");
        }),
        ("memory", unusable, &|fake| {
            fake.file("proc/meminfo", "MemAvailable: 1024 kB\n");
        }),
        ("vagrant-libvirt", missing, &|fake| {
            fake.tool("vagrant", "case $1 in --version) echo Vagrant 2.3.4 ;; *) echo 'No plugins installed.' ;; esac");
        }),
    ];
    let mut fixes = String::new();
    for (part, status, cause) in cases {
        let fake = FakeHost::libvirt();
        cause(&fake);
        fixes += &fake.only_problem("libvirt", part, status).await;
    }
    insta::assert_snapshot!(fixes);
}

#[tokio::test]
async fn examine_reports_docker_problems() {
    let missing = Status::Missing;
    let unusable = Status::Unusable;
    let limited = Status::Limited;
    let cases: [Case<'_>; 16] = [
        ("docker", unusable, &|fake| {
            fake.tool("docker", "echo Operating System: Docker Desktop");
        }),
        ("docker", unusable, &|fake| {
            fake.tool("docker", "echo '  rootless'");
        }),
        ("docker", unusable, &|fake| {
            fake.tool("docker", "echo ssh://builder");
        }),
        ("docker", unusable, &|fake| {
            fake.tool("docker", "echo Docker Root Dir: /var/snap/docker");
        }),
        ("test container", unusable, &|fake| {
            fake.tool("bash", "echo a container cannot mount >&2; exit 1");
        }),
        ("br_netfilter", limited, &|fake| {
            fake.remove("proc/sys/net/bridge");
        }),
        ("skopeo", limited, &|fake| {
            fake.tool("skopeo", "echo --all");
        }),
        ("docker", missing, &|fake| {
            fake.remove("bin/docker");
        }),
        ("docker", unusable, &|fake| {
            fake.tool("docker", "echo Cannot connect >&2; exit 1");
        }),
        ("docker", unusable, &|fake| {
            fake.tool("docker", "echo dial unix: permission denied >&2; exit 1");
        }),
        ("docker", Status::TooOld, &|fake| {
            fake.tool("docker", "echo 19.03.15");
        }),
        ("control groups", missing, &|fake| {
            fake.remove("proc/cgroups");
            fake.file("sys/fs/cgroup/cgroup.controllers", "cpuset cpu io pids\n");
        }),
        ("memory", limited, &|fake| {
            fake.file("proc/meminfo", "MemAvailable: 4194304 kB\n");
        }),
        ("fill-disk", limited, &|fake| {
            fake.remove("dev/loop-control");
        }),
        ("slow-disk", limited, &|fake| {
            fake.file(
                "sys/fs/cgroup/cgroup.controllers",
                "cpuset cpu memory pids\n",
            );
        }),
        ("build tools", limited, &|fake| {
            fake.remove("bin/mmdebstrap");
            fake.remove("bin/jq");
        }),
    ];
    let mut fixes = String::new();
    for (part, status, cause) in cases {
        let fake = FakeHost::docker();
        cause(&fake);
        let mut problems = fake.problems("docker").await;
        problems.retain(|finding| finding.part != "skew-clock");
        fixes += &only_problem(&problems, part, status);
    }
    insta::assert_snapshot!(fixes);
}

#[tokio::test]
async fn findings_match_snapshots() {
    let bare = FakeHost(tempfile::tempdir().unwrap());
    insta::assert_snapshot!("bare", bare.examine(None).await);
    insta::assert_snapshot!("docker", FakeHost::docker().examine(None).await);
    let old = FakeHost::virtualbox("2.3.4", "7.1.4r165100");
    old.remove("etc/vbox/networks.conf");
    old.remove("dev/vboxdrv");
    old.file("proc/meminfo", "MemAvailable: 3145728 kB\n");
    old.file("proc/sys/kernel/osrelease", "6.12.6-amd64\n");
    old.file("sys/module/kvm_intel/refcnt", "0\n");
    insta::assert_snapshot!("old", old.examine(Some("virtualbox")).await);
}

#[tokio::test]
async fn choose_rejects_a_provider_with_a_problem() {
    let fake = FakeHost::virtualbox("2.3.4", "7.1.4r165100");
    fake.file("etc/vbox/networks.conf", "* 10.0.0.0/8\n");
    let error = providers::choose(&fake.host(), Some("virtualbox"), &cluster())
        .await
        .unwrap_err()
        .to_string();
    insta::assert_snapshot!(error, @"
    Vagrant 2.3.4 does not support VirtualBox 7.1.4
      fix: run `quorate setup --provider virtualbox`, or install Vagrant 2.4.2 or newer from https://developer.hashicorp.com/vagrant/install
    VirtualBox does not allow host-only network 172.27.11.0/24 (allowed ranges: 10.0.0.0/8)
      fix: add the line `* 172.27.11.0/24` to /etc/vbox/networks.conf, or choose an allowed network with `--network`
    ");
    let fake = FakeHost::docker();
    assert_eq!(
        providers::choose(&fake.host(), None, &cluster())
            .await
            .unwrap()
            .provider
            .name(),
        "docker"
    );
    fake.remove("bin/vagrant");
    let error = providers::choose(&fake.host(), None, &cluster())
        .await
        .unwrap_err()
        .to_string();
    insta::assert_snapshot!(error, @"
    vagrant is not on the PATH; Quorate needs it to create machines
      fix: install it with `quorate setup`, or from https://developer.hashicorp.com/vagrant/install
    ");
}

#[tokio::test]
async fn usable_hypervisor_returns_only_the_provider_that_a_run_would_use() {
    let working = || FakeHost::virtualbox("2.4.9", "7.2.6r1");
    for (fake, requested, expected) in [
        (working(), None, Some("virtualbox")),
        (working(), Some("docker"), None),
        (FakeHost::virtualbox("2.3.4", "7.2.6r1"), None, None),
        (FakeHost::libvirt(), None, Some("libvirt")),
        (FakeHost::docker(), None, None),
    ] {
        let provider = providers::usable_hypervisor(&fake.host(), requested, &cluster()).await;
        assert_eq!(provider.map(|provider| provider.name()), expected);
    }
}

#[tokio::test]
async fn choose_explains_why_it_skips_an_installed_provider() {
    let fake = FakeHost::libvirt();
    assert_eq!(
        providers::choose(&fake.host(), None, &cluster())
            .await
            .unwrap()
            .skipped,
        [""; 0]
    );
    fake.vboxmanage("7.0.20r163906", "");
    let choice = providers::choose(&fake.host(), None, &cluster())
        .await
        .unwrap();
    assert_eq!(choice.provider.name(), "libvirt");
    let [notice] = &choice.skipped[..] else {
        panic!("{:?}", choice.skipped)
    };
    insta::assert_snapshot!(notice, @"
    not using virtualbox: VirtualBox's kernel module vboxdrv is not loaded
      fix: run `sudo modprobe vboxdrv`; if the module does not exist, build it with `sudo apt-get install --reinstall linux-headers-$(uname -r) virtualbox-dkms`
    ");
}

/// Runs the `quorate` binary on the real host, with only the `PATH` taken from `fake`.
fn quorate(fake: &FakeHost, args: &[&str]) -> Output {
    let system = fake.0.path().join("system");
    std::fs::create_dir_all(&system).unwrap();
    let path = std::env::var_os("PATH").unwrap();
    let setpriv = std::env::split_paths(&path)
        .map(|directory| directory.join("setpriv"))
        .find(|file| file.is_file())
        .unwrap();
    std::fs::remove_file(fake.path().join("setpriv")).ok();
    std::fs::copy(setpriv, fake.path().join("setpriv")).unwrap();
    common::command_with_path(fake.path(), args)
        .env("QUORATE_STATE", fake.0.path().join("state"))
        .env_remove("QUORATE_PROVIDER")
        .env_remove("QUORATE_NETWORK")
        // Choosing a version would ask the download servers.
        .env("QUORATE_KUBERNETES_VERSION", "1.34")
        .run()
        .unwrap()
}

#[test]
fn doctor_exit_code_distinguishes_host_problems_from_invalid_input() {
    let fake = FakeHost::docker();
    fake.tool("docker", "echo Cannot connect >&2; exit 1");
    let output = quorate(&fake, &["doctor"]);
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(report.contains("✗ docker"), "{report}");
    assert_eq!(
        quorate(&fake, &["doctor", "--provider", "dokcer"])
            .status
            .code(),
        Some(2)
    );
    assert_eq!(
        quorate(&fake, &["doctor", "no-such-file.yaml"])
            .status
            .code(),
        Some(2)
    );
}

#[test]
fn run_creates_no_machines_on_an_unusable_host() {
    let fake = FakeHost::virtualbox("2.3.4", "7.1.4r165100");
    let calls = fake.0.path().join("calls");
    fake.tool(
        "vagrant",
        &format!("echo \"$@\" >> {}; echo Vagrant 2.3.4", calls.display()),
    );
    let scenario = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios/kill-master2.yaml");
    let output = quorate(
        &fake,
        &[
            "run",
            "--provider",
            "virtualbox",
            scenario.to_str().unwrap(),
        ],
    );
    let text = format!(
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
    assert_eq!(output.status.code(), Some(2), "{text}");
    assert!(text.contains("2.3.4"), "{text}");
    let calls = std::fs::read_to_string(calls).unwrap();
    assert!(calls.lines().all(|call| call == "--version"), "{calls}");
}

#[tokio::test]
async fn choose_uses_the_prepared_provider_unless_another_is_requested() {
    let fake = FakeHost::docker();
    let host = fake.host();
    host.set_prepared_provider("virtualbox").unwrap();
    assert!(providers::choose(&host, None, &cluster()).await.is_err());
    assert_eq!(fake.examine(None).await.takes, None);
    let requested = providers::choose(&host, Some("docker"), &cluster()).await;
    assert_eq!(requested.unwrap().provider.name(), "docker");
}
