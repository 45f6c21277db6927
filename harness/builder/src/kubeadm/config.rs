//! The configuration files of kubeadm, in the right version for the cluster's Kubernetes.

use std::time::Duration;

use minijinja::{Value, context};
use quorate_model::{Machine, Role};
use quorate_remote::template::render;
use serde_json::Value as Json;

use super::documents;
use crate::provisioner::{Provisioner, Result};

/// The preflight errors to ignore.
pub(super) fn ignored(provisioner: &Provisioner) -> String {
    // Images are already on the machines, and there is no registry. New releases reject external
    // members that cannot be upgraded to etcd 3.6 yet, such as Debian's, but work with them.
    let mut ignored = vec!["ExternalEtcdVersion", "ImagePull", "NumCPU"];
    // These are about the host's kernel. Containers cannot read its configuration, and it may have
    // cgroup v1, swap, or no br_netfilter.
    if provisioner.in_containers {
        ignored.extend([
            "SystemVerification",
            "Swap",
            "FileContent--proc-sys-net-bridge-bridge-nf-call-iptables",
        ]);
    }
    ignored.join(",")
}

/// The socket of containerd as kubeadm and kubelet expect it.
pub(super) const CRI_SOCKET: &str = "unix:///run/containerd/containerd.sock";

/// The phases to skip. The DNS starts after all nodes have joined, so that its pods are on different
/// nodes.
pub(super) fn skipped(provisioner: &Provisioner) -> &'static str {
    if provisioner.recipe.kubernetes.kube_proxy() {
        "addon/coredns"
    } else {
        "addon/coredns,addon/kube-proxy"
    }
}

/// Adds the user's settings to Quorate's own documents, and then what containers need.
fn complete(provisioner: &Provisioner, own: &str, role: Role) -> Result<String> {
    let user = &provisioner.recipe.kubernetes.kubeadm;
    let mut documents = documents::patched(own, user, role)?;
    if provisioner.in_containers {
        let needed: Json = serde_saphyr::from_str(include_str!("in-container.yaml"))?;
        for document in &mut documents {
            let kind = document["kind"].as_str().unwrap_or_default();
            documents::merge(document, &needed[kind]);
        }
    }
    documents::text(&documents)
}

/// The configuration of `kubeadm init`.
pub(crate) fn init(provisioner: &Provisioner, machine: &Machine, driver: &str) -> Result<String> {
    let own = context! {
        pod_subnet => provisioner.recipe.kubernetes.pod_subnet.to_string(),
        etcd => provisioner.cluster.of_role(Role::Etcd).map(|etcd| format!("https://{}:2379", etcd.ip)).collect::<Vec<_>>(),
        ..kubelet(provisioner, driver)
    };
    let own = render(
        include_str!("kubeadm-init.yaml"),
        context! { ..own, ..common(provisioner, machine) },
    )?;
    complete(provisioner, &own, machine.role)
}

/// The configuration of the `kubeadm init` phases that create an etcd member on its own machine.
pub(super) fn etcd(provisioner: &Provisioner, machine: &Machine) -> Result<String> {
    let members = provisioner
        .cluster
        .members()
        .map(|member| format!("{}=https://{}:2380", member.name, member.ip));
    let own = context! { initial_cluster => members.collect::<Vec<_>>().join(",") };
    let own = render(
        include_str!("kubeadm-etcd.yaml"),
        context! { ..own, ..common(provisioner, machine) },
    )?;
    complete(provisioner, &own, machine.role)
}

/// The configuration of that member's kubelet.
pub(super) fn etcd_kubelet(provisioner: &Provisioner, driver: &str) -> Result<String> {
    let own = render(
        include_str!("etcd-kubelet.yaml"),
        kubelet(provisioner, driver),
    )?;
    complete(provisioner, &own, Role::Etcd)
}

/// How long kubeadm waits for a control plane by default.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(240);

/// The timeout of kubeadm in minutes, if its default is too short.
fn timeout(patience: Duration) -> Option<u64> {
    (patience > DEFAULT_TIMEOUT).then_some(patience.as_secs() / 60)
}

fn kubelet(provisioner: &Provisioner, driver: &str) -> Value {
    context! {
        cgroup_driver => driver,
        // With cgroup v2, systemd is the driver.
        tolerate_cgroup_v1 => driver == "cgroupfs",
        container => provisioner.in_containers,
    }
}

/// The configuration of `kubeadm join`.
pub(super) fn join(provisioner: &Provisioner, machine: &Machine, ca_hash: &str) -> Result<String> {
    let own = context! { ca_hash, control_plane => machine.role == Role::Master };
    let own = render(
        include_str!("kubeadm-join.yaml"),
        context! { ..own, ..common(provisioner, machine) },
    )?;
    complete(provisioner, &own, machine.role)
}

fn common(provisioner: &Provisioner, machine: &Machine) -> Value {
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
    fn cgroup_v1_is_tolerated_where_the_machine_has_it() {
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
    fn the_files_for_external_etcd_stay_the_same() {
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
    fn kubeadm_waits_longer_on_a_slow_host() {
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
        let complete = |own: String| complete(&provisioner, &own, Role::Master).unwrap();
        let rendered = rendered.map(complete).join("======\n");
        insta::assert_snapshot!(format!("slow-{version}"), rendered);
        assert_eq!(timeout(DEFAULT_TIMEOUT), None);
    }

    #[test]
    fn the_settings_of_the_user_are_in_all_files() {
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
    fn the_files_for_kubeadm_stay_the_same() {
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
