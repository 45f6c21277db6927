//! Checks whether Docker can be used on a host (daemon, control groups, memory), and which faults
//! containers do not support.

use quorate_model::Cluster;
use quorate_remote::capability::Capability;
use semver::Version;

use super::kernel;
use crate::artifact::tools::{DOCKER, NFT};
use crate::machine::finding::{Finding, Status};
use crate::machine::host::{Host, parse_version};
use crate::machine::{memory, tools};
use crate::root::ROOT_IMAGE;

/// The first Docker with `--cgroupns`.
const OLDEST: Version = Version::new(20, 10, 0);
/// kubelet does not start without these controllers.
const CONTROLLERS: &[&str] = &["cpu", "cpuset", "memory", "pids"];
/// The faults that need an optional capability.
const FAULTS: [(&str, Capability); 5] = [
    ("slow (delay, loss)", Capability::NetworkDelay),
    ("slow (rate)", Capability::NetworkRate),
    ("fill-disk", Capability::SeparateDisk),
    ("slow-disk", Capability::DiskRate),
    ("skew-clock", Capability::OwnClock),
];

const LOCAL_ENGINE: &str = "use Docker Engine on this host: install docker.io, unset DOCKER_HOST, and run `docker context use default`";
/// What `docker info` says about daemons that cannot run machines, what is wrong, and the fix.
const UNSUITABLE: [(&str, &str, &str); 5] = [
    (
        "Operating System: Docker Desktop",
        "Docker Desktop runs containers in a virtual machine, where Quorate cannot reach them",
        LOCAL_ENGINE,
    ),
    (
        "buildahVersion",
        "this `docker` is Podman, which Quorate does not support",
        LOCAL_ENGINE,
    ),
    (
        " rootless\n",
        "rootless Docker cannot give containers disks, or addresses that this host reaches",
        LOCAL_ENGINE,
    ),
    (
        " userns\n",
        "with `userns-remap`, containers cannot mount their disks",
        "remove it from /etc/docker/daemon.json, or use `--provider libvirt`",
    ),
    (
        "Dir: /var/snap/",
        "the snap of Docker cannot read the files of Quorate",
        "replace it with the package docker.io, or use `--provider libvirt`",
    ),
];

pub(super) async fn all(host: &Host, cluster: Option<&Cluster>) -> Vec<Finding> {
    if !host.has("docker") {
        let fix = tools::install(&DOCKER);
        return vec![Finding::new(
            "docker",
            Status::Missing,
            "docker is not on the PATH",
            fix,
        )];
    }
    let (unsuitable, daemon) = tokio::join!(unsuitable(host), daemon(host));
    let mut findings = vec![unsuitable.unwrap_or(daemon)];
    if !host.has_tool(&NFT) {
        let found = format!("nft is not installed; Quorate needs it to {}", NFT.purpose);
        findings.push(Finding::new(
            NFT.name,
            Status::Missing,
            found,
            tools::install(&NFT),
        ));
    }
    if !kernel::has_bridge_filter(host) {
        findings.push(Finding::new(
            "br_netfilter",
            Status::Limited,
            "this kernel lacks the module br_netfilter, which network plugins such as Flannel need",
            "install all modules of your kernel, and reboot if it was upgraded",
        ));
    }
    findings.extend(control_groups(host));
    findings.extend(cluster.and_then(|cluster| memory::findings(host, cluster, Status::Limited)));
    findings
}

/// What the Docker daemon says to this user.
#[derive(Debug)]
pub(in crate::machine) enum Daemon {
    /// Its version.
    Answers(String),
    Forbidden,
    Silent,
}

impl Daemon {
    pub(in crate::machine) async fn ask(host: &Host) -> Self {
        let info = ["info", "--format", "{{.ServerVersion}}"];
        match host.run("docker", &info).await {
            Ok(output) if !output.stdout.trim().is_empty() => {
                Self::Answers(output.stdout.trim().to_owned())
            }
            // Some clients succeed in spite of this error.
            Ok(output) if output.stderr.contains("permission denied") => Self::Forbidden,
            Err(error) if error.mentions("permission denied") => Self::Forbidden,
            _ => Self::Silent,
        }
    }
}

async fn daemon(host: &Host) -> Finding {
    let problem = |status, found: &str, fix: &str| Finding::new("docker", status, found, fix);
    match Daemon::ask(host).await {
        Daemon::Forbidden => problem(
            Status::Unusable,
            "you have no permission to use the Docker daemon",
            "join the group docker with `quorate setup`, or with `sudo usermod -aG docker $USER` and a new login. \
             Members of this group can become root",
        ),
        Daemon::Silent => problem(
            Status::Unusable,
            "the Docker daemon does not answer",
            "start it with `quorate setup`, or with `sudo systemctl start docker`",
        ),
        Daemon::Answers(version) if parse_version(&version).is_some_and(|it| it < OLDEST) => {
            problem(
                Status::TooOld,
                &format!("Docker {version} is too old"),
                "install Docker 20.10 or newer",
            )
        }
        Daemon::Answers(version) => Finding::ok("docker", format!("Docker {version}")),
    }
}

/// Recognizes the daemons that are known not to work, so that the advice can be exact.
async fn unsuitable(host: &Host) -> Option<Finding> {
    let context = [
        "context",
        "inspect",
        "--format",
        "{{.Endpoints.docker.Host}}",
    ];
    let (address, info) = tokio::join!(host.run("docker", &context), host.run("docker", &["info"]));
    let address = address.unwrap_or_default().stdout;
    let is_here = ["//127.", "//localhost"]
        .iter()
        .any(|it| address.contains(it));
    if address.starts_with("ssh:") || address.starts_with("tcp:") && !is_here {
        let found = format!(
            "Docker runs at {}, where Quorate cannot reach its containers",
            address.trim()
        );
        return Some(Finding::new(
            "docker",
            Status::Unusable,
            found,
            format!("run Quorate there, or {LOCAL_ENGINE}"),
        ));
    }
    let info = info.ok()?.stdout;
    let (_, found, fix) = UNSUITABLE
        .into_iter()
        .find(|(sign, ..)| info.contains(sign))?;
    Some(Finding::new("docker", Status::Unusable, found, fix))
}

/// Starts a container that does what machines do.
async fn trial(host: &Host) -> Finding {
    let part = "test container";
    let script = [ROOT_IMAGE, include_str!("trial.sh")].concat();
    let Err(error) = host.run("bash", &["-c", &script]).await else {
        return Finding::ok(part, "works");
    };
    let said = error.tail().iter().rfind(|line| !line.contains("--help"));
    Finding::new(
        part,
        Status::Unusable,
        said.map_or("it did not end in time", String::as_str),
        "change that on this host, use `--provider libvirt`, or run Quorate in a virtual machine with Debian",
    )
}

/// Checks the controllers of cgroup v1 and v2 together. `None` if neither can be read.
fn control_groups(host: &Host) -> Option<Finding> {
    let v1 = host.read("/proc/cgroups");
    let v2 = host.read("/sys/fs/cgroup/cgroup.controllers");
    if v1.is_none() && v2.is_none() {
        return None;
    }
    let v1 = v1.unwrap_or_default();
    let v2 = v2.unwrap_or_default();
    // The columns are: name, hierarchy, number of groups, enabled.
    let enabled = v1
        .lines()
        .filter(|line| line.split_whitespace().nth(3) == Some("1"));
    let names: Vec<&str> = enabled
        .filter_map(|line| line.split_whitespace().next())
        .chain(v2.split_whitespace())
        .collect();
    let missing: Vec<&str> = CONTROLLERS
        .iter()
        .copied()
        .filter(|name| !names.contains(name))
        .collect();
    let part = "control groups";
    if missing.is_empty() {
        return Some(Finding::ok(part, "available"));
    }
    let found = format!(
        "this kernel has no control groups for {}, and kubelet needs them",
        missing.join(", ")
    );
    let fix = format!(
        "boot this host with `cgroup_enable={}`",
        missing.join(" cgroup_enable=")
    );
    Some(Finding::new(part, Status::Missing, found, fix))
}

/// Tries a container, and checks what only some runs need: tools to build the node image, and kernel
/// features for faults.
pub(super) async fn limits(host: &Host) -> Vec<Finding> {
    let mut findings = vec![trial(host).await, tools::build(host, &[])];
    for (fault, capability) in FAULTS {
        findings.push(match kernel::lacks(capability, host).await {
            None => Finding::ok(fault, "available"),
            Some(unsupported) => {
                Finding::new(fault, Status::Limited, unsupported.what, unsupported.fix)
            }
        });
    }
    findings
}
