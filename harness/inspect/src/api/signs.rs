//! Reads the signs of a pod's role from its spec.

use std::collections::BTreeSet;
use std::path::Path;

use k8s_openapi::api::core::v1::{Container, PodSpec, Volume};
use quorate_model::snapshot::Sign;

use super::mentions::words;

/// Pods mount these directories to reach the node itself, not to store data.
const SYSTEM_PATHS: [&str; 11] = [
    "/dev",
    "/etc",
    "/lib",
    "/opt/cni",
    "/proc",
    "/run",
    "/sys",
    "/usr/share/zoneinfo",
    "/var/lib/kubelet",
    "/var/log",
    "/var/run",
];
/// Parts of the names of programs that speak a database's protocol, but keep no data.
const PROXY_WORDS: [&str; 8] = [
    "balancer", "bouncer", "gateway", "pool", "proxy", "relay", "router", "tunnel",
];

/// Returns the signs that do not depend on other objects.
pub(super) fn of(name: &str, spec: &PodSpec) -> BTreeSet<Sign> {
    let any = |test: fn(&Container) -> bool| spec.containers.iter().any(test);
    // Ordinary pods have proxies as sidecars.
    let is_named_as_proxy = names_proxy(name)
        || !spec.containers.is_empty() && spec.containers.iter().all(is_named_as_proxy);
    let signs = [
        (
            Sign::KeepsNothing,
            !spec.volumes.iter().flatten().any(can_keep_data),
        ),
        (Sign::ServesDirectory, any(serves_directory)),
        (Sign::NamesDataDirectory, any(names_data_directory)),
        (Sign::NamedAsProxy, is_named_as_proxy),
        (Sign::Retries, any(|it| arguments(it).any(mentions_retries))),
        (Sign::ElectsLeader, any(elects_leader)),
    ];
    signs
        .into_iter()
        .filter_map(|(sign, holds)| holds.then_some(sign))
        .collect()
}

/// Returns the words of a container's command line.
pub(super) fn arguments(container: &Container) -> impl Iterator<Item = &str> {
    let parts = container.command.iter().chain(&container.args).flatten();
    parts.flat_map(|part| part.split_whitespace())
}

pub(super) fn mentions_retries(text: &str) -> bool {
    text.contains("retry") || text.contains("next-upstream")
}

pub(super) fn is_system_path(path: &str) -> bool {
    let path = Path::new(path);
    path.parent().is_none() || SYSTEM_PATHS.iter().any(|system| path.starts_with(system))
}

/// Returns whether a volume's data is deleted with the pod.
pub(super) fn is_ephemeral(volume: &Volume) -> bool {
    volume.config_map.is_some()
        || volume.downward_api.is_some()
        || volume.empty_dir.is_some()
        || volume.ephemeral.is_some()
        || volume.image.is_some()
        || volume.projected.is_some()
        || volume.secret.is_some()
}

fn can_keep_data(volume: &Volume) -> bool {
    // A CSI volume that the pod itself defines has the lifetime of the pod.
    !is_ephemeral(volume)
        && volume.csi.is_none()
        && !volume
            .host_path
            .as_ref()
            .is_some_and(|it| is_system_path(&it.path))
}

fn names_proxy(name: &str) -> bool {
    PROXY_WORDS.iter().any(|word| name.contains(word))
}

fn is_named_as_proxy(container: &Container) -> bool {
    let image = container.image.as_deref().unwrap_or_default();
    names_proxy(&container.name) || image.rsplit('/').next().is_some_and(names_proxy)
}

/// Recognizes a command such as `server /files`.
fn serves_directory(container: &Container) -> bool {
    let mut pairs = arguments(container).zip(arguments(container).skip(1));
    pairs.any(|(command, path)| {
        command == "server" && path.starts_with('/') && !path.contains('.') && !is_system_path(path)
    })
}

fn names_data_directory(container: &Container) -> bool {
    let is_key = |key: &str| {
        let key = String::from_iter(words(key));
        ["datadir", "datapath", "dbpath"]
            .iter()
            .any(|end| key.ends_with(end))
    };
    let variables = container.env.iter().flatten();
    let mut paths = variables.filter(|it| it.value.as_ref().is_some_and(|it| it.starts_with('/')));
    let mut flags = arguments(container).filter(|word| word.starts_with('-'));
    let mut mounts = container.volume_mounts.iter().flatten();
    paths.any(|variable| is_key(&variable.name))
        || flags.any(|flag| flag.split('=').next().is_some_and(is_key))
        || mounts.any(|it| {
            it.read_only != Some(true)
                && it.name.ends_with("data")
                && it.mount_path.ends_with("/data")
        })
}

fn elects_leader(container: &Container) -> bool {
    arguments(container).any(|word| {
        let flag = word.trim_end_matches("=true");
        (flag.ends_with("leader-elect") || flag.ends_with("leader-election"))
            && !flag.contains("disable")
    })
}
