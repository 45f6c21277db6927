//! The options for the software of a cluster, which `run`, `doctor` and `fetch` share.

use ipnet::Ipv4Net;
use quorate_cluster::topology::LoadOptions;
use quorate_machines::artifact::{SoftwareSource, Sources};
use quorate_model::{KubernetesVersion, NetworkPlugin};

#[derive(Debug, clap::Args)]
pub(super) struct SoftwareArgs {
    /// Use this Kubernetes version, such as 1.34.3, or 1.34 for its newest patch release
    ///
    /// Default: the version in the topology, or else 1.37, or 1.34 or 1.20.2 if it cannot be
    /// downloaded.
    #[arg(
        long,
        env = "QUORATE_KUBERNETES_VERSION",
        alias = "kubernetes",
        value_name = "VERSION"
    )]
    pub(super) kubernetes_version: Option<KubernetesVersion>,
    /// Connect pods with this network plugin: bridge, calico or workload
    ///
    /// `calico:VERSION` selects a version, and `calico:VERSION@sha256:SUM` also verifies the
    /// download. Default: the plugin in the topology, or else bridge.
    #[arg(
        long,
        env = "QUORATE_NETWORK_PLUGIN",
        alias = "cni",
        value_name = "PLUGIN"
    )]
    pub(super) network_plugin: Option<NetworkPlugin>,
    #[command(flatten)]
    sources: SourceOptions,
}

#[derive(Debug, clap::Args)]
struct SourceOptions {
    /// Get Kubernetes from here: cache, upstream, mirror:URL, folder:PATH, conda-forge or debian
    ///
    /// Separate several sources with commas. Quorate uses the first one that has the version.
    #[arg(
        long,
        env = "QUORATE_KUBERNETES_FROM",
        value_delimiter = ',',
        value_name = "SOURCE",
        hide_short_help = true
    )]
    kubernetes_from: Vec<SoftwareSource>,
    /// Get etcd from here, in the format of --kubernetes-from
    #[arg(
        long,
        env = "QUORATE_ETCD_FROM",
        value_delimiter = ',',
        value_name = "SOURCE",
        hide_short_help = true
    )]
    etcd_from: Vec<SoftwareSource>,
    /// Get containerd, the container runtime, from here, in the format of --kubernetes-from
    #[arg(
        long,
        env = "QUORATE_CONTAINERD_FROM",
        value_delimiter = ',',
        value_name = "SOURCE",
        hide_short_help = true
    )]
    containerd_from: Vec<SoftwareSource>,
    /// Get CoreDNS, the DNS of clusters, from here, in the format of --kubernetes-from
    #[arg(
        long,
        env = "QUORATE_COREDNS_FROM",
        value_delimiter = ',',
        value_name = "SOURCE",
        hide_short_help = true
    )]
    coredns_from: Vec<SoftwareSource>,
    /// Get crictl from here, in the format of --kubernetes-from. `debian` means a stand-in
    #[arg(
        long,
        env = "QUORATE_CRICTL_FROM",
        value_delimiter = ',',
        value_name = "SOURCE",
        hide_short_help = true
    )]
    crictl_from: Vec<SoftwareSource>,
    /// Get Calico from here, in the format of --kubernetes-from
    #[arg(
        long,
        env = "QUORATE_CALICO_FROM",
        value_delimiter = ',',
        value_name = "SOURCE",
        hide_short_help = true
    )]
    calico_from: Vec<SoftwareSource>,
}

impl SoftwareArgs {
    /// Where to get the software.
    pub(super) fn sources(&self) -> Sources {
        Sources {
            kubernetes_from: self.sources.kubernetes_from.clone(),
            etcd_from: self.sources.etcd_from.clone(),
            containerd_from: self.sources.containerd_from.clone(),
            coredns_from: self.sources.coredns_from.clone(),
            crictl_from: self.sources.crictl_from.clone(),
            calico_from: self.sources.calico_from.clone(),
        }
    }

    /// The options for loading a scenario or topology. `network` replaces the one in the topology.
    pub(super) fn load_options(&self, network: Option<Ipv4Net>) -> LoadOptions {
        let kubernetes_version = self.kubernetes_version.clone();
        let network_plugin = self.network_plugin.clone();
        LoadOptions {
            network,
            kubernetes_version,
            network_plugin,
            ..LoadOptions::default()
        }
    }

    /// Each option with its value, if it has one.
    pub(super) fn written(&self) -> Vec<(&'static str, Option<String>)> {
        let joined = |sources: &[SoftwareSource]| {
            let names: Vec<String> = sources.iter().map(ToString::to_string).collect();
            Some(names.join(",")).filter(|names| !names.is_empty())
        };
        vec![
            (
                "--kubernetes-version",
                self.kubernetes_version.as_ref().map(ToString::to_string),
            ),
            (
                "--network-plugin",
                self.network_plugin.as_ref().map(ToString::to_string),
            ),
            ("--kubernetes-from", joined(&self.sources.kubernetes_from)),
            ("--etcd-from", joined(&self.sources.etcd_from)),
            ("--containerd-from", joined(&self.sources.containerd_from)),
            ("--coredns-from", joined(&self.sources.coredns_from)),
            ("--crictl-from", joined(&self.sources.crictl_from)),
            ("--calico-from", joined(&self.sources.calico_from)),
        ]
    }
}
