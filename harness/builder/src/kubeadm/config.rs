//! Generates each machine's kubeadm and kubelet configuration from the built-in templates and the
//! user's patches.

use std::time::Duration;

use minijinja::{Value, context};
use quorate_model::{Machine, Role};
use quorate_remote::template::render;
use serde_json::Value as Json;

use super::documents;
use crate::provisioner::{Provisioner, Result};

/// Returns the value of `--ignore-preflight-errors`.
pub(super) fn ignored_preflight_errors(provisioner: &Provisioner) -> String {
    // ImagePull: the images are preloaded. ExternalEtcdVersion: recent kubeadm releases reject
    // external etcd versions that cannot be upgraded to 3.6 yet, such as Debian's, but work with
    // them.
    let mut ignored = vec!["ExternalEtcdVersion", "ImagePull", "NumCPU"];
    // These checks inspect the host's kernel. Containers cannot read its configuration, and it may
    // use cgroup v1, have swap enabled, or lack br_netfilter.
    if provisioner.in_containers {
        ignored.extend([
            "SystemVerification",
            "Swap",
            "FileContent--proc-sys-net-bridge-bridge-nf-call-iptables",
        ]);
    }
    ignored.join(",")
}

/// The containerd socket, in the form that kubeadm and kubelet expect.
pub(super) const CRI_SOCKET: &str = "unix:///run/containerd/containerd.sock";

/// Returns the value of `--skip-phases`. CoreDNS is installed later, by [`super::dns`].
pub(super) fn skipped_phases(provisioner: &Provisioner) -> &'static str {
    if provisioner.recipe.kubernetes.kube_proxy() {
        "addon/coredns"
    } else {
        "addon/coredns,addon/kube-proxy"
    }
}

/// Applies the user's patches to the `generated` documents, then the settings that containers
/// require.
fn complete(provisioner: &Provisioner, generated: &str, role: Role) -> Result<String> {
    let user = &provisioner.recipe.kubernetes.kubeadm;
    let mut documents = documents::patched(generated, user, role)?;
    if provisioner.in_containers {
        let overrides: Json = serde_saphyr::from_str(include_str!("in-container.yaml"))?;
        for document in &mut documents {
            let kind = document["kind"].as_str().unwrap_or_default();
            documents::merge(document, &overrides[kind]);
        }
    }
    documents::text(&documents)
}

/// Returns the configuration for `kubeadm init`. `driver` is the cgroup driver.
pub(crate) fn init(provisioner: &Provisioner, machine: &Machine, driver: &str) -> Result<String> {
    let values = context! {
        pod_subnet => provisioner.recipe.kubernetes.pod_subnet.to_string(),
        etcd => provisioner.cluster.of_role(Role::Etcd).map(|etcd| format!("https://{}:2379", etcd.ip)).collect::<Vec<_>>(),
        ..kubelet(provisioner, driver)
    };
    let generated = render(
        include_str!("kubeadm-init.yaml"),
        context! { ..values, ..common_values(provisioner, machine) },
    )?;
    complete(provisioner, &generated, machine.role)
}

/// Returns the configuration for the `kubeadm init` phases that create an external etcd member.
pub(super) fn etcd(provisioner: &Provisioner, machine: &Machine) -> Result<String> {
    let members = provisioner
        .cluster
        .members()
        .map(|member| format!("{}=https://{}:2380", member.name, member.ip));
    let values = context! { initial_cluster => members.collect::<Vec<_>>().join(",") };
    let generated = render(
        include_str!("kubeadm-etcd.yaml"),
        context! { ..values, ..common_values(provisioner, machine) },
    )?;
    complete(provisioner, &generated, machine.role)
}

/// Returns the configuration for the standalone kubelet on an etcd machine.
pub(super) fn etcd_kubelet(provisioner: &Provisioner, driver: &str) -> Result<String> {
    let generated = render(
        include_str!("etcd-kubelet.yaml"),
        kubelet(provisioner, driver),
    )?;
    complete(provisioner, &generated, Role::Etcd)
}

/// kubeadm's default timeout for the control plane to become healthy.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(240);

/// Converts `required` to minutes, or returns `None` if kubeadm's default timeout is sufficient.
fn timeout(required: Duration) -> Option<u64> {
    (required > DEFAULT_TIMEOUT).then_some(required.as_secs() / 60)
}

fn kubelet(provisioner: &Provisioner, driver: &str) -> Value {
    context! {
        cgroup_driver => driver,
        // The cgroupfs driver is used only with cgroup v1.
        tolerate_cgroup_v1 => driver == "cgroupfs",
        container => provisioner.in_containers,
    }
}

/// Returns the configuration for `kubeadm join`.
pub(super) fn join(provisioner: &Provisioner, machine: &Machine, ca_hash: &str) -> Result<String> {
    let values = context! { ca_hash, control_plane => machine.role == Role::Master };
    let generated = render(
        include_str!("kubeadm-join.yaml"),
        context! { ..values, ..common_values(provisioner, machine) },
    )?;
    complete(provisioner, &generated, machine.role)
}

fn common_values(provisioner: &Provisioner, machine: &Machine) -> Value {
    context! {
        version => provisioner.image.software.kubernetes.binaries.version.to_string(),
        etcd_tag => provisioner.image.software.etcd.version.to_string(),
        coredns_tag => provisioner.image.software.coredns.as_ref().map(|coredns| coredns.version.to_string()),
        cri_socket => CRI_SOCKET,
        node => machine.name.as_str(),
        address => machine.ip.to_string(),
        balancer => provisioner.api_address().to_string(),
        timeout => timeout(provisioner.fleet.timeout(DEFAULT_TIMEOUT)),
        token => provisioner.secrets.token.as_str(),
        certificate_key => provisioner.secrets.certificate_key.as_str(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn init_tolerates_cgroup_v1_only_with_the_cgroupfs_driver() {
        for (version, driver, tolerated) in
            [("1.31.0", "cgroupfs", true), ("1.36.2", "systemd", false)]
        {
            let provisioner = crate::testing::provisioner("stacked-3", version);
            let master = provisioner.cluster.masters().next().unwrap();
            let config = init(&provisioner, master, driver).unwrap();
            assert_eq!(
                config.contains("failCgroupV1: false"),
                tolerated,
                "{version} {driver}"
            );
        }
    }

    #[test]
    fn external_etcd_configuration_matches_snapshot() {
        let version = "1.36.2";
        let provisioner = crate::testing::provisioner("external-etcd", version);
        let master = provisioner.cluster.masters().next().unwrap();
        let member = provisioner.cluster.members().next().unwrap();
        let parts = [
            etcd(&provisioner, member).unwrap(),
            etcd_kubelet(&provisioner, "cgroupfs").unwrap(),
            init(&provisioner, master, "cgroupfs").unwrap(),
        ];
        insta::assert_snapshot!(format!("external-etcd-{version}"), parts.join("======\n"));
    }

    #[test]
    fn timeouts_are_extended_on_a_slow_host() {
        let version = "1.31.0";
        let values = context! { version, timeout => timeout(DEFAULT_TIMEOUT * 8), node => "master1", control_plane => true };
        let files = [
            include_str!("kubeadm-init.yaml"),
            include_str!("kubeadm-join.yaml"),
        ];
        let mut environment = minijinja::Environment::new();
        environment.set_undefined_behavior(minijinja::UndefinedBehavior::Lenient);
        let rendered = files.map(|file| environment.render_str(file, values.clone()).unwrap());
        let provisioner = crate::testing::provisioner("stacked-3", version);
        let complete =
            |generated: String| complete(&provisioner, &generated, Role::Master).unwrap();
        let rendered = rendered.map(complete).join("======\n");
        insta::assert_snapshot!(format!("slow-{version}"), rendered);
        assert_eq!(timeout(DEFAULT_TIMEOUT), None);
    }

    #[test]
    fn user_patches_apply_to_init_join_and_etcd() {
        let version = "1.36.2";
        let provisioner = crate::testing::with_settings("external-etcd", version);
        let masters: Vec<_> = provisioner.cluster.masters().collect();
        let member = provisioner.cluster.members().next().unwrap();
        let parts = [
            init(&provisioner, masters[0], "cgroupfs").unwrap(),
            join(&provisioner, masters[1], "sha256:0123456789abcdef").unwrap(),
            etcd(&provisioner, member).unwrap(),
        ];
        insta::assert_snapshot!(format!("settings-{version}"), parts.join("======\n"));
    }

    #[test]
    fn init_and_join_configuration_match_snapshots() {
        let version = "1.36.2";
        let provisioner = crate::testing::provisioner("stacked-3", version);
        let masters: Vec<_> = provisioner.cluster.masters().collect();
        insta::assert_snapshot!(
            format!("init-{version}"),
            init(&provisioner, masters[0], "cgroupfs").unwrap()
        );
        let hash = "sha256:0123456789abcdef";
        insta::assert_snapshot!(
            format!("join-{version}"),
            join(&provisioner, masters[1], hash).unwrap()
        );
    }
}
