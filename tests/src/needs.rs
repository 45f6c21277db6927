//! What a test needs from its host. Without that, the test is skipped, and its name says why.

use std::sync::OnceLock;

use quorate_providers::machine::providers;
use quorate_remote::process::is_on_path;

use crate::{block_on, host, trials};

/// Something that not every host has.
#[derive(Debug, Clone, Copy)]
pub enum Need {
    /// Containers as machines.
    Docker,
    /// Root, or `sudo` without a password.
    Root,
    /// Chromium.
    Browser,
    /// Helm.
    Helm,
    /// micromamba, to build images from the packages of conda-forge.
    Micromamba,
    /// The programs that build images and serve them.
    Images,
    /// The programs of Redis.
    Redis,
    /// tmux.
    Tmux,
    /// Vagrant.
    Vagrant,
    /// VirtualBox's command line tool. `ci/real-vboxmanage exec` installs it.
    VBoxManage,
    /// The program of kube-vip.
    KubeVip,
}

impl Need {
    /// Why this host does not meet the need.
    pub fn problem(self) -> Option<String> {
        static DOCKER: OnceLock<Option<String>> = OnceLock::new();
        match self {
            Self::Docker => DOCKER.get_or_init(docker_problem).clone(),
            Self::Root => {
                let tried = host::capture(&host::as_root(&["true"]));
                let works = tried.is_ok_and(|it| it.status.success());
                (!works).then(|| "needs sudo without a password".to_owned())
            }
            Self::Browser => missing(&["chromium"]),
            Self::Helm => missing(&["helm"]),
            Self::Micromamba => missing(&["micromamba"]),
            Self::Images => missing(&["docker-registry", "skopeo", "busybox"]),
            Self::Redis => missing(&["redis-cli"]),
            Self::Tmux => missing(&["tmux"]),
            Self::Vagrant => missing(&["vagrant"]),
            Self::VBoxManage => missing(&["VBoxManage"]),
            Self::KubeVip => std::env::var_os("QUORATE_TEST_KUBE_VIP")
                .is_none()
                .then(|| "needs the path of kube-vip in QUORATE_TEST_KUBE_VIP".to_owned()),
        }
    }
}

/// Tests are never skipped for a provider that the user has asked for. They fail instead.
fn docker_problem() -> Option<String> {
    match trials::requested_provider().as_deref() {
        Some("docker") => None,
        Some(other) => Some(format!("needs Docker, but QUORATE_PROVIDER is {other}")),
        None => {
            let docker = providers::by_name("docker").unwrap();
            let problem = block_on(trials::problem(docker.as_ref()))?;
            Some(format!("needs Docker, but {problem}"))
        }
    }
}

fn missing(programs: &[&str]) -> Option<String> {
    let program = programs.iter().find(|it| !is_on_path(it))?;
    Some(format!("needs {program} on the PATH"))
}
