//! [`Recipe`]: the parts of a topology that only the builder needs.
//!
//! A recipe is stored as an opaque value in [`Cluster`], so that the tester does not depend on this
//! crate.

mod kubeadm;

use std::any::Any;
use std::path::PathBuf;
use std::sync::Arc;

use ipnet::Ipv4Net;
pub use kubeadm::{Kubeadm, UploadedFile};
use quorate_model::source::{Placed, Source};
use quorate_model::{
    BalancerKind, Cluster, KubernetesVersion, NetworkPlugin, OpaqueRecipe, Origin, Service,
};
use quorate_providers::artifact::images::LocalImage;
use quorate_providers::machine::firewall::Destination;

/// The software and settings that the builder installs on a cluster's machines.
#[derive(Debug, Clone)]
pub struct Recipe {
    /// The Kubernetes version and settings.
    pub kubernetes: Kubernetes,
    /// The load balancer settings.
    pub load_balancer: LoadBalancer,
    /// Local container images, which are not available from any registry.
    pub images: Vec<Placed<LocalImage>>,
    /// Destinations outside the cluster that the egress firewall allows.
    pub allowed_egress: Vec<Destination>,
    /// Whether etcd's data is on a small dedicated file system, for the `fill-disk` fault.
    pub etcd_disk: bool,
}

impl OpaqueRecipe for Recipe {}

impl Recipe {
    /// Returns the recipe of a cluster, or `None` for an existing cluster.
    pub fn of(cluster: &Cluster) -> Option<&Self> {
        let Origin::Built(recipe) = &cluster.origin else {
            return None;
        };
        let recipe: &dyn Any = &**recipe;
        recipe.downcast_ref()
    }

    /// Changes the recipe of a cluster. Does nothing for an existing cluster.
    pub fn edit(cluster: &mut Cluster, change: impl FnOnce(&mut Self)) {
        if let Some(mut recipe) = Self::of(cluster).cloned() {
            change(&mut recipe);
            cluster.origin = Origin::Built(Arc::new(recipe));
        }
    }
}

/// A topology's Kubernetes version and settings.
#[derive(Debug, Clone)]
pub struct Kubernetes {
    /// The version to install, or to upgrade to. `None` selects the default version at run time.
    pub version: Option<KubernetesVersion>,
    /// The initial version in upgrade scenarios. `None` selects the minor release before `version`.
    pub upgraded_from: Option<KubernetesVersion>,
    /// The subnet from which pod addresses are allocated.
    pub pod_subnet: Ipv4Net,
    /// The CNI plugin.
    pub network_plugin: NetworkPlugin,
    /// The user's kubeadm patches.
    pub kubeadm: Box<Kubeadm>,
}

impl Kubernetes {
    /// Returns whether kube-proxy is enabled. Some network plugins replace it.
    pub(crate) fn kube_proxy(&self) -> bool {
        self.kubeadm.cluster["proxy"]["disabled"] != true
    }
}

/// A topology's load balancer settings.
#[derive(Debug, Clone)]
pub struct LoadBalancer {
    /// Template variables for the proxy, such as `fall` and `connect_timeout_ms`.
    pub settings: minijinja::Value,
    /// HAProxy or nginx. If `None`, the virtual IP points directly at an API server.
    pub process: Option<Service>,
    /// The user's configuration template for the proxy.
    pub file: Option<Arc<Source>>,
    /// The user's keepalived templates: one shared by all load balancers, or one for each.
    pub keepalived: Vec<KeepalivedFile>,
    /// Whether each worker runs its own proxy, while each master uses its local API server.
    pub on_workers: bool,
    /// The host path of the kube-vip binary, if kube-vip replaces HAProxy and keepalived.
    pub kube_vip: Option<PathBuf>,
}

impl LoadBalancer {
    pub(crate) fn kind(&self) -> BalancerKind {
        match self.process {
            _ if self.kube_vip.is_some() => BalancerKind::KubeVip,
            Some(_) if self.on_workers => BalancerKind::ProxyOnWorkers,
            Some(_) => BalancerKind::Proxy,
            None => BalancerKind::Keepalived,
        }
    }

    /// Whether the masters run keepalived without a proxy.
    pub(crate) fn is_keepalived_alone(&self) -> bool {
        self.process.is_none() && !self.keepalived.is_empty()
    }

    /// Returns all user-supplied templates and scripts.
    pub fn files(&self) -> impl Iterator<Item = &Arc<Source>> {
        let keepalived = self.keepalived.iter();
        let keepalived = keepalived
            .flat_map(|keepalived| [&keepalived.file].into_iter().chain(&keepalived.scripts));
        self.file.iter().chain(keepalived)
    }
}

/// A keepalived configuration template and its scripts.
#[derive(Debug, Clone)]
pub struct KeepalivedFile {
    /// The `keepalived.conf` template.
    pub file: Arc<Source>,
    /// The scripts that the template refers to, read from the same directory.
    pub scripts: Vec<Arc<Source>>,
}
