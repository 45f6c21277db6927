//! The options for the software of a cluster, which `run`, `doctor` and `fetch` share.

use ipnet::Ipv4Net;

use crate::artifact::{Source, Sources};
use crate::model::{KubernetesVersion, NetworkPlugin};
use crate::scenario::LoadOptions;

#[derive(Debug, clap::Args)]
pub(super) struct Software {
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
    /// Connect pods with this network plugin: bridge or calico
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
    pub(super) sources: Sources,
}

impl Software {
    /// The options for loading a scenario or topology. `network` replaces the one in the topology.
    pub(super) fn load_options(&self, network: Option<Ipv4Net>) -> LoadOptions {
        let (kubernetes_version, network_plugin) =
            (self.kubernetes_version.clone(), self.network_plugin.clone());
        LoadOptions {
            network,
            kubernetes_version,
            network_plugin,
            ..LoadOptions::default()
        }
    }

    /// Each option with its value, if it has one.
    pub(super) fn written(&self) -> Vec<(&'static str, Option<String>)> {
        let joined = |sources: &[Source]| {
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
            ("--calico-from", joined(&self.sources.calico_from)),
        ]
    }
}
