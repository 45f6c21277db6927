//! The options for the software of a cluster, which `run`, `doctor` and `fetch` share.

use ipnet::Ipv4Net;
use quorate_builder::topology::LoadOptions;
use quorate_model::KubernetesVersion;
use quorate_model::problem::Problem;
use quorate_providers::artifact::Sources;

#[derive(Debug, clap::Args)]
pub(super) struct SoftwareArgs {
    /// Use this Kubernetes version, such as 1.34.3, or 1.34 for its newest patch release
    ///
    /// Default: the version in the topology, or else 1.37, or 1.34 if it cannot be downloaded.
    #[arg(long, env = "QUORATE_KUBERNETES_VERSION", value_name = "VERSION")]
    pub(super) kubernetes_version: Option<KubernetesVersion>,
    /// Get software from here, such as kubernetes=upstream or etcd=cache,debian
    ///
    /// NAME is kubernetes, etcd, containerd, coredns, crictl or calico. A SOURCE is cache, upstream,
    /// mirror:URL, directory:PATH, conda-forge or debian. Quorate uses the first one that has the
    /// version. The variable QUORATE_SOURCE sets the default.
    #[arg(long, value_name = "NAME=SOURCE,…", hide_short_help = true)]
    source: Vec<String>,
}

impl SoftwareArgs {
    /// Where to get the software.
    pub(super) fn sources(&self) -> Result<Sources, Problem> {
        Sources::chosen(&self.source)
    }

    /// The options for loading a scenario or topology. `network` replaces the one in the topology.
    pub(super) fn load_options(&self, network: Option<Ipv4Net>) -> LoadOptions {
        let kubernetes_version = self.kubernetes_version.clone();
        LoadOptions {
            network,
            kubernetes_version,
            ..LoadOptions::default()
        }
    }

    /// Each option with its value, if it has one.
    pub(super) fn written(&self) -> Result<Vec<(&'static str, Option<String>)>, Problem> {
        let mut options = vec![(
            "--kubernetes-version",
            self.kubernetes_version.as_ref().map(ToString::to_string),
        )];
        let sources = self.sources()?.into_options();
        options.extend(sources.into_iter().map(|it| ("--source", Some(it))));
        Ok(options)
    }
}
