//! The services that faults can act on.

use crate::named::named;
use crate::{Role, Roles};

named! {
    /// A Kubernetes or load balancer service that runs on a machine.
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
        /// The container runtime: a systemd unit on nodes and etcd machines.
        Containerd = "containerd",
        /// A systemd unit on load balancer machines. If Quorate builds the cluster with nginx, this
        /// name refers to nginx.
        Haproxy = "haproxy",
        /// A systemd unit on load balancer machines, in clusters that use nginx instead of HAProxy.
        Nginx = "nginx",
    }
}

impl From<Service> for String {
    fn from(service: Service) -> Self {
        service.as_str().to_owned()
    }
}

/// The mechanism that starts and restarts a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Supervisor {
    /// The kubelet runs the service from a static pod manifest.
    StaticPod,
    /// The service has its own systemd unit.
    Unit,
    /// The service is embedded in the named systemd unit, such as `k3s`.
    Part(&'static str),
}

impl Service {
    /// Returns all services.
    pub fn all() -> Vec<Self> {
        Self::KEYWORDS.iter().map(|(_, service)| *service).collect()
    }

    /// Returns true if the service is a load balancer for the API servers.
    pub fn is_balancer(self) -> bool {
        matches!(self, Self::Haproxy | Self::Nginx)
    }

    /// Returns the service's supervisor in a kubeadm cluster.
    pub fn supervisor(self) -> Supervisor {
        match self {
            Self::Etcd
            | Self::KubeApiserver
            | Self::KubeControllerManager
            | Self::KubeScheduler => Supervisor::StaticPod,
            Self::Kubelet | Self::Containerd | Self::Haproxy | Self::Nginx => Supervisor::Unit,
        }
    }

    /// Returns the roles of the machines that run the service.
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
