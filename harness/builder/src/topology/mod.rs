//! Reads topologies, and plans their clusters. [`LoadOptions`] is the entry point.

mod images;
mod kube_vip;
mod kubernetes;
mod library;
mod load_balancer;
mod network_plugin;
mod options;
mod resolver;
mod roles;
mod versions;

use std::sync::Arc;

use ipnet::Ipv4Net;
use library::MergedTopology;
pub use options::LoadOptions;
use quorate_model::source::Place;
use quorate_model::{Cluster, DEFAULT_NETWORK, Origin, WorkloadPart};
use quorate_providers::machine::firewall::Destination;
use quorate_syntax::{
    Field, Node, Problems, Scope, Table, Value, list, machine, name, network, text_schema, workload,
};
use serde_json::{Value as Json, json};

use crate::recipe::Recipe;

static TOPOLOGY: Table = Table {
    what: "a topology",
    fields: &[
        Field::optional(
            "name: stacked-3",
            "Name of the topology. Default: the name of the file, or of the scenario if it is inline",
            name::label_schema,
        ),
        Field::optional(
            "extends: stacked-3",
            "Topology to start from, by name or path; the keys of this file override it, and machines are merged by \
             name",
            text_schema,
        ),
        Field::optional(
            "network: 10.0.5.0/24",
            "Private network of the machines, /8 to /29. Default: 172.27.11.0/24, or another one if that is in use",
            network::schema,
        ),
        Field::optional(
            "allow-egress: [192.0.2.7:5432, 198.51.100.0/24]",
            "Addresses and networks outside of the cluster that machines and pods may connect to, each with or without a port. Default: none",
            || json!({ "type": "array", "items": text_schema() }),
        ),
        Field::required(
            "machines: { master1: { role: master } }",
            "Machines by name: masters, balancers, workers and etcd machines",
            || machine::schema(true),
        ),
        Field::optional(
            "kubernetes: { pod-subnet: 10.244.0.0/16 }",
            "Kubernetes version and settings",
            || kubernetes::KUBERNETES.schema(),
        ),
        Field::optional(
            "virtual-ip: 172.27.11.200",
            "Address of the API that keepalived moves between several balancers. Without balancers, the masters share it",
            network::address_schema,
        ),
        Field::optional(
            "load-balancer: { check: tcp }",
            "Configures HAProxy, or names your own files for HAProxy, nginx and keepalived",
            || load_balancer::LOAD_BALANCER.schema(),
        ),
        Field::optional(
            "images: [shop:dev]",
            "Images that no registry has: names in Docker on this host, or paths of archives relative to this file",
            images::schema,
        ),
        Field::optional(
            "workload: [operator.yaml, deploy/staging]",
            "What to install, in order: manifests, Kustomize directories, Helm charts and commands. Default: the DaemonSet `sh-cgi`",
            workload::schema,
        ),
    ],
};

/// Reads a topology, or the name or path of one. Adds what scenarios can refer to.
fn decode(
    node: &Node,
    options: &LoadOptions,
    scope: &mut Scope,
    problems: &mut Problems,
) -> Option<Cluster> {
    let MergedTopology { mut node, complete } = match node.entries() {
        Some(_) => library::expand(node, &mut Vec::new(), problems),
        None => library::find(node, &mut Vec::new(), problems)?,
    };
    for change in &options.overrides {
        change.apply(&mut node, problems)?;
    }
    let node = &node;
    let fields = TOPOLOGY.open_part(node, complete, problems)?;
    let name = fields.read("name", problems, |n, p| {
        name::decode_label(n, "a topology", p)
    });
    let network = match fields.get("network") {
        Some(node) => network::decode(node, 29, problems),
        // A base that was not found may have another network.
        None => complete.then_some(DEFAULT_NETWORK),
    };
    let virtual_ip = fields.read("virtual-ip", problems, |n, p| {
        Some((network::decode_address(n, p)?, n))
    });
    let on = fields.get("load-balancer").and_then(|node| node.get("on"));
    scope.balancers_on_workers = on.is_some();
    let machines = fields.read("machines", problems, |node, problems| {
        let shared = virtual_ip.map(|(address, _)| address);
        let machines = machine::decode(node, network, shared, complete, scope, problems);
        roles::check(
            node,
            scope,
            machines.as_ref(),
            virtual_ip,
            network?,
            problems,
        );
        machines
    });
    let defaults = &Node {
        place: node.place.clone(),
        value: Value::Map(Vec::new()),
    };
    let kubernetes = kubernetes::decode(
        fields.get("kubernetes").unwrap_or(defaults),
        network.unwrap_or(DEFAULT_NETWORK),
        options,
        problems,
    );
    let load_balancer = load_balancer::decode(
        fields.get("load-balancer").unwrap_or(defaults),
        scope,
        problems,
    );
    let allowed_egress = fields.read("allow-egress", problems, decode_destinations);
    let images = fields.read("images", problems, |n, p| images::decode(n, options, p));
    let workload = match fields.get("workload") {
        Some(node) => workload::decode(node, problems),
        None => workload::default(problems),
    };
    // A base that was not found may have another workload.
    scope.workload = workload.clone().filter(|_| complete);
    let recipe = Recipe {
        kubernetes: kubernetes?,
        load_balancer: load_balancer?,
        images: images.unwrap_or_default(),
        allowed_egress: allowed_egress.unwrap_or_default(),
        etcd_disk: false,
    };
    let file = || {
        node.place
            .source
            .path
            .file_stem()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned()
    };
    let origin = Origin::Built(Arc::new(recipe.clone()));
    let mut cluster = Cluster {
        any_network: fields.get("network").is_none(),
        virtual_ip: virtual_ip.map(|(address, _)| address),
        balancer: Some(recipe.load_balancer.kind()),
        network_plugin: Some(recipe.kubernetes.network_plugin.clone()),
        pod_subnet: Some(recipe.kubernetes.pod_subnet),
        lease_period: recipe.kubernetes.kubeadm.lease_renewal(),
        shutdown_grace: recipe.kubernetes.kubeadm.shutdown_grace(),
        workload: workload?,
        disposable: true,
        ..Cluster::new(name.unwrap_or_else(file), network?, machines?, origin)
    };
    relocate(&mut cluster, options, problems);
    let subnet = fields
        .get("kubernetes")
        .and_then(|node| node.get("pod-subnet"));
    check_pod_subnet(
        &cluster,
        recipe.kubernetes.pod_subnet,
        &subnet.unwrap_or(node).place,
        problems,
    );
    if recipe.kubernetes.network_plugin.is_workload()
        && cluster
            .workload
            .parts
            .first()
            .is_none_or(WorkloadPart::is_shipped)
    {
        problems
            .error(&fields.get("workload").unwrap_or(node).place, "the workload has no network plugin")
            .fix("list its manifest or chart first in `workload`, or remove `network-plugin: workload`");
    }
    let balancer = fields.get("load-balancer").unwrap_or(defaults);
    load_balancer::validate(balancer, &cluster, &recipe.load_balancer, problems);
    Some(cluster)
}

/// Reads `allow-egress`.
fn decode_destinations(node: &Node, problems: &mut Problems) -> Option<Vec<Destination>> {
    let fix = "write it as `192.0.2.7`, `192.0.2.7:5432` or `192.0.2.0/24`. The cluster cannot look up outside names";
    let items = list(node, problems)?.iter();
    let decode = |item: &Node| {
        item.parse(
            "an IPv4 address or network",
            fix,
            problems,
            Destination::parse,
        )
    };
    Some(items.filter_map(decode).collect())
}

/// Moves all machines to the network from the command line.
fn relocate(cluster: &mut Cluster, options: &LoadOptions, problems: &mut Problems) {
    let Some(network) = options.network.map(|network| network.trunc()) else {
        return;
    };
    let old = cluster.network;
    if network.prefix_len() == old.prefix_len() {
        cluster.move_to(network);
    } else {
        problems
            .option_error(format!(
                "the network {network} does not have the size of {old}"
            ))
            .fix(format!(
                "use a network with the prefix length /{}",
                old.prefix_len()
            ));
    }
}

fn check_pod_subnet(cluster: &Cluster, subnet: Ipv4Net, place: &Place, problems: &mut Problems) {
    const FIX: &str = "use another `pod-subnet`, for example `10.244.0.0/16`";
    if network::overlap(subnet, cluster.network) {
        problems
            .error(
                place,
                format!(
                    "the pod subnet {subnet} overlaps the network {}",
                    cluster.network
                ),
            )
            .fix(FIX);
    }
    let nodes = cluster.nodes().count();
    let room = 1usize << (24 - subnet.prefix_len());
    if nodes > room {
        problems
            .error(
                place,
                format!("the pod subnet {subnet} is too small for {nodes} nodes"),
            )
            .fix(FIX);
    }
}

/// The JSON Schema of a topology. With `extends`, no other key is required.
pub fn schema() -> Json {
    let mut schema = TOPOLOGY.schema();
    let required = std::mem::replace(&mut schema["required"], json!([]));
    schema["if"] = json!({ "required": ["extends"] });
    schema["else"] =
        json!({ "required": required, "properties": { "machines": machine::schema(false) } });
    schema
}
