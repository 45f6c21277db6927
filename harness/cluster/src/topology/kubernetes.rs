//! The Kubernetes version and settings of a topology.

use std::net::Ipv4Addr;

use ipnet::Ipv4Net;
use quorate_model::problem::Problem;
use quorate_model::{Adaptation, Kubernetes, KubernetesVersion, Machine, NetworkPlugin, Role};
use quorate_syntax::{Field, Node, Problems, Table};
use serde_json::{Value as Json, json};

use super::network_plugin;
use super::options::LoadOptions;
use crate::kubeadm::settings;
use crate::kubeadm::settings::RuleContext;
use crate::network;

pub(super) static KUBERNETES: Table = Table {
    what: "`kubernetes`",
    fields: &[
        Field::optional(
            "version: 1.34.3",
            "Kubernetes version: `1.34.3`, or `1.34` for any patch release. Default: `kubernetesVersion` of `kubeadm`. \
             Otherwise 1.37, or 1.34 if it cannot be downloaded",
            version_schema,
        ),
        Field::optional(
            "pod-subnet: 10.244.0.0/16",
            "Network of the pods, /8 to /24; each node takes a /24 of it. Default: `podSubnet` of `kubeadm`, or 10.244.0.0/16",
            network::schema,
        ),
        Field::optional(
            "network-plugin: bridge",
            "Network plugin: `bridge`, `calico`, `calico:VERSION`, `calico:VERSION@sha256:SUM`, or `workload` if the workload installs yours. \
             Default: bridge",
            network_plugin::schema,
        ),
        Field::optional(
            "kubeadm: kubeadm-config.yaml",
            "[Your configuration of kubeadm](kubeadm.md): its path relative to this file, or some of its lines",
            settings::schema,
        ),
    ],
};

/// Reads `kubernetes`. Options of the command line override it. Adds what becomes of the user's
/// kubeadm settings to `adaptations`.
pub(super) fn decode(
    node: &Node,
    network: Ipv4Net,
    machines: &[&Machine],
    options: &LoadOptions,
    adaptations: &mut Vec<Adaptation>,
    problems: &mut Problems,
) -> Option<Kubernetes> {
    let fields = KUBERNETES.open(node, problems)?;
    let version = match &options.kubernetes_version {
        Some(version) => Some(version.clone()),
        None => fields.read("version", problems, decode_version),
    };
    let default = Ipv4Net::new_assert(Ipv4Addr::new(10, 244, 0, 0), 16);
    let pod_subnet = fields.read("pod-subnet", problems, |n, p| network::decode(n, 24, p));
    let network_plugin = fields
        .read("network-plugin", problems, network_plugin::decode)
        .unwrap_or(NetworkPlugin::Bridge);
    let nodes = machines
        .iter()
        .filter(|it| matches!(it.role, Role::Master | Role::Worker));
    let surroundings = RuleContext {
        network,
        nodes: nodes.map(|node| (node.memory, node.cpus)).collect(),
        version: version.clone(),
        has_pod_subnet: pod_subnet.is_some(),
        needs_proxy: !network_plugin.is_workload(),
    };
    let own = fields
        .read("kubeadm", problems, |n, p| {
            settings::decode(n, &surroundings, p)
        })
        .unwrap_or_default();
    adaptations.extend(own.adaptations);
    let pod_subnet = pod_subnet.or(own.pod_subnet);
    if pod_subnet.is_none() && network::overlap(own.kubeadm.service_subnet(), default) {
        problems
            .error(
                &fields.get("kubeadm")?.place,
                format!("`serviceSubnet` overlaps {default}, which the pods would get"),
            )
            .fix("add another `pod-subnet` to `kubernetes`, such as `10.200.0.0/16`");
    }
    Some(Kubernetes {
        version,
        upgraded_from: None,
        pod_subnet: pod_subnet.unwrap_or(default),
        network_plugin,
        kubeadm: Box::new(own.kubeadm),
    })
}

/// Without quotes, 1.30 is a number in YAML.
pub fn version_schema() -> Json {
    json!({ "type": ["string", "number"] })
}

/// Reads a version of Kubernetes.
pub fn decode_version(node: &Node, problems: &mut Problems) -> Option<KubernetesVersion> {
    let version = node.scalar().unwrap_or_default().parse();
    version
        .map_err(|Problem { what, fix }| _ = problems.error(&node.place, what).fix(fix))
        .ok()
}
