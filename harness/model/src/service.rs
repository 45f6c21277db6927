//! The services that faults can act on.

use crate::named::named;
use crate::{Role, Roles};

named! {
    /// A service that a machine runs.
    #[derive(PartialOrd, Ord, Hash)]
    pub enum Service {
        /// etcd, a static pod on masters or on etcd machines.
        Etcd = "etcd",
        /// A static pod on masters.
        KubeApiserver = "kube-apiserver",
        /// A static pod on masters.
        KubeControllerManager = "kube-controller-manager",
        /// A static pod on masters.
        KubeScheduler = "kube-scheduler",
        /// A systemd unit on nodes and etcd machines.
        Kubelet = "kubelet",
        /// The container runtime, a systemd unit on nodes and etcd machines.
        Containerd = "containerd",
        /// A systemd unit on the machines with a balancer. In a cluster that Quorate builds with
        /// nginx, it stands for nginx.
        Haproxy = "haproxy",
        /// The same, if the cluster has nginx instead of HAProxy.
        Nginx = "nginx",
    }
}

impl From<Service> for String {
    fn from(service: Service) -> Self {
        service.as_str().to_owned()
    }
}

/// What runs a service on its machine, and restarts it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Supervisor {
    /// kubelet, from a manifest.
    StaticPod,
    /// systemd.
    Unit,
    /// Another systemd unit, which contains it and more.
    Part(&'static str),
}

impl Service {
    /// All services.
    pub fn all() -> Vec<Self> {
        Self::KEYWORDS.iter().map(|(_, service)| *service).collect()
    }

    /// Whether it passes connections on to the API servers.
    pub fn is_balancer(self) -> bool {
        matches!(self, Self::Haproxy | Self::Nginx)
    }

    /// What runs it in a cluster of kubeadm.
    pub fn supervisor(self) -> Supervisor {
        match self {
            Self::Etcd
            | Self::KubeApiserver
            | Self::KubeControllerManager
            | Self::KubeScheduler => Supervisor::StaticPod,
            Self::Kubelet | Self::Containerd | Self::Haproxy | Self::Nginx => Supervisor::Unit,
        }
    }

    /// The roles of the machines that run it.
    pub fn roles(self, roles: Roles) -> &'static [Role] {
        let external_etcd = roles.etcd == Role::Etcd;
        match self {
            Self::Etcd if external_etcd => &[Role::Etcd],
            Self::Kubelet | Self::Containerd if external_etcd => {
                &[Role::Master, Role::Worker, Role::Etcd]
            }
            Self::Kubelet | Self::Containerd => &[Role::Master, Role::Worker],
            _ if self.is_balancer() && roles.balancer == Role::Balancer => &[Role::Balancer],
            _ if self.is_balancer() && roles.balancer == Role::Worker => &[Role::Worker],
            _ => &[Role::Master],
        }
    }
}
