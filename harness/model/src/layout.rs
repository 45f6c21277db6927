//! Where the distributions of Kubernetes keep their services and files.

use crate::{Service, Supervisor};

/// Where a distribution of Kubernetes keeps its services and files.
#[derive(Debug, PartialEq, Eq)]
pub struct Layout {
    /// Its name in cluster files.
    pub name: &'static str,
    /// The directory with the manifests of static pods.
    pub manifests: &'static str,
    /// An administrator's kubeconfig on every master.
    pub kubeconfig: &'static str,
    /// The directory with the certificate of etcd's authority, and with the certificate and the key
    /// of a client. `HOST` stands for the machine's host name.
    pub etcd: (&'static str, [&'static str; 3]),
    /// The services that do not run as kubeadm runs them.
    keepers: &'static [(Supervisor, &'static [Service])],
}

/// All services of a master.
const MASTER: &[Service] = &[
    Service::Etcd,
    Service::KubeApiserver,
    Service::KubeControllerManager,
    Service::KubeScheduler,
    Service::Kubelet,
    Service::Containerd,
];

impl Layout {
    /// The layout of clusters that kubeadm builds.
    pub const KUBEADM: &'static Self = &Self {
        name: "kubeadm",
        manifests: "/etc/kubernetes/manifests",
        kubeconfig: "/etc/kubernetes/admin.conf",
        etcd: (
            "/etc/kubernetes/pki/etcd",
            ["ca.crt", "healthcheck-client.crt", "healthcheck-client.key"],
        ),
        keepers: &[],
    };

    /// All layouts. Only kubeadm's was tried; the others are as documented by their projects.
    pub const ALL: [&'static Self; 5] = [
        Self::KUBEADM,
        &Self {
            name: "kubespray",
            etcd: (
                "/etc/ssl/etcd/ssl",
                ["ca.pem", "admin-HOST.pem", "admin-HOST-key.pem"],
            ),
            keepers: &[(Supervisor::Unit, &[Service::Etcd])],
            ..*Self::KUBEADM
        },
        &Self {
            name: "rke2",
            manifests: "/var/lib/rancher/rke2/agent/pod-manifests",
            kubeconfig: "/etc/rancher/rke2/rke2.yaml",
            etcd: (
                "/var/lib/rancher/rke2/server/tls/etcd",
                ["server-ca.crt", "client.crt", "client.key"],
            ),
            keepers: &[(
                Supervisor::Part("rke2-server"),
                &[Service::Kubelet, Service::Containerd],
            )],
        },
        &Self {
            name: "k3s",
            manifests: "",
            kubeconfig: "/etc/rancher/k3s/k3s.yaml",
            etcd: (
                "/var/lib/rancher/k3s/server/tls/etcd",
                ["server-ca.crt", "client.crt", "client.key"],
            ),
            keepers: &[(Supervisor::Part("k3s"), MASTER)],
        },
        &Self {
            name: "k0s",
            manifests: "",
            kubeconfig: "/var/lib/k0s/pki/admin.conf",
            etcd: (
                "/var/lib/k0s/pki",
                [
                    "etcd/ca.crt",
                    "apiserver-etcd-client.crt",
                    "apiserver-etcd-client.key",
                ],
            ),
            keepers: &[(Supervisor::Part("k0scontroller"), MASTER)],
        },
    ];

    /// What runs a service.
    pub fn supervisor(&self, service: Service) -> Supervisor {
        let own = self
            .keepers
            .iter()
            .find(|(_, services)| services.contains(&service));
        own.map_or_else(|| service.supervisor(), |(supervisor, _)| *supervisor)
    }
}
