//! [`Recipe`], the part of a topology that only the builder needs.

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

/// What the builder installs on the machines of a cluster.
#[derive(Debug, Clone)]
pub struct Recipe {
    /// The version and settings of Kubernetes.
    pub kubernetes: Kubernetes,
    /// The settings of the load balancer.
    pub load_balancer: LoadBalancer,
    /// The images that no registry has.
    pub images: Vec<Placed<LocalImage>>,
    /// What machines and pods may reach outside of the cluster.
    pub allowed_egress: Vec<Destination>,
    /// Whether etcd's data gets its own small file system, which a scenario can fill.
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
    pub(crate) fn edit(cluster: &mut Cluster, change: impl FnOnce(&mut Self)) {
        if let Some(mut recipe) = Self::of(cluster).cloned() {
            change(&mut recipe);
            cluster.origin = Origin::Built(Arc::new(recipe));
        }
    }
}

/// The Kubernetes of a topology.
#[derive(Debug, Clone)]
pub struct Kubernetes {
    /// If absent, the run chooses the default version.
    pub version: Option<KubernetesVersion>,
    /// The version that the cluster starts with if steps upgrade it to `version`. If absent, it is
    /// the minor release before that.
    pub upgraded_from: Option<KubernetesVersion>,
    /// The network of the pods.
    pub pod_subnet: Ipv4Net,
    /// What connects the pods.
    pub network_plugin: NetworkPlugin,
    /// The user's settings for kubeadm.
    pub kubeadm: Box<Kubeadm>,
}

impl Kubernetes {
    /// Whether the cluster has kube-proxy. Some network plugins do its job.
    pub(crate) fn kube_proxy(&self) -> bool {
        self.kubeadm.cluster["proxy"]["disabled"] != true
    }
}

/// The settings of the balancer.
#[derive(Debug, Clone)]
pub struct LoadBalancer {
    /// HAProxy's settings, by the names of the template's variables.
    pub settings: minijinja::Value,
    /// HAProxy or nginx. Without one, the virtual address leads straight to an API server.
    pub process: Option<Service>,
    /// The user's configuration template for that program.
    pub file: Option<Arc<Source>>,
    /// The user's keepalived templates: one file for all balancers, or one for each.
    pub keepalived: Vec<KeepalivedFile>,
    /// Whether each worker has its own balancer, and each master uses its own API server.
    pub on_workers: bool,
    /// The program of kube-vip on this host, if that takes the place of HAProxy and keepalived.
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

    /// All files of the user.
    pub fn files(&self) -> impl Iterator<Item = &Arc<Source>> {
        let keepalived = self.keepalived.iter();
        let keepalived = keepalived.flat_map(|it| [&it.file].into_iter().chain(&it.scripts));
        self.file.iter().chain(keepalived)
    }
}

/// A configuration of keepalived.
#[derive(Debug, Clone)]
pub struct KeepalivedFile {
    /// The file.
    pub file: Arc<Source>,
    /// The scripts beside it that it names.
    pub scripts: Vec<Arc<Source>>,
}
