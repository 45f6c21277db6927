//! Sets up pod networking: either Calico, or a bridge on each node with static routes between
//! nodes. If the workload installs its own network plugin, this step only prepares the machines.
//!
//! Bridges are configured while nodes join, because a node's pod subnet is unknown until then.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use k8s_openapi::api::core::v1::Node;
use kube::runtime::watcher;
use kube::{Api, ResourceExt};
use minijinja::context;
use quorate_model::Machine;
use quorate_model::record::Span;
use quorate_remote::template::render;

use super::calico;
use crate::provisioner::{Provisioner, Result};

const TIMEOUT: Duration = Duration::from_secs(420);
/// The delay before resuming a failed watch. Adding an etcd member interrupts watches.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Sets up pod networking on all nodes.
pub(super) async fn connect(provisioner: &Provisioner) -> Result {
    if let Some(calico) = &provisioner.image.software.calico {
        return calico::install(provisioner, calico).await;
    }
    if provisioner.recipe.kubernetes.network_plugin.is_workload() {
        let tasks = provisioner
            .cluster
            .nodes()
            .map(|node| prepare_for_plugin(provisioner, node));
        let work = |_| futures::future::try_join_all(tasks);
        let title = "prepare the machines for the network plugin";
        return provisioner.step(title, None, TIMEOUT, work).await.map(drop);
    }
    let work = |span| connect_all(provisioner, span);
    provisioner
        .step("set up the pod network", None, TIMEOUT, work)
        .await
}

/// Points a node's default route at the private network, immediately and at every boot.
async fn prepare_for_plugin(provisioner: &Provisioner, node: &Machine) -> Result {
    let values = context! { gateway => provisioner.cluster.host_address().to_string() };
    let unit = render(include_str!("one-network.service"), values)?;
    provisioner
        .upload(
            node,
            "/etc/systemd/system/one-network.service",
            "644",
            &unit,
        )
        .await?;
    let start = provisioner.script(
        node,
        "network",
        include_str!("network.sh"),
        &["one-network"],
    );
    start.await.map(drop)
}

/// Configures each node's bridge as soon as the node joins, then adds the routes between nodes.
async fn connect_all(provisioner: &Provisioner, span: Arc<Span>) -> Result {
    let mut waiting: BTreeMap<&str, &Machine> = provisioner
        .cluster
        .nodes()
        .map(|node| (node.name.as_str(), node))
        .collect();
    let count = waiting.len();
    let api: Api<Node> = Api::all(provisioner.access.through_balancer().await?);
    let mut events = watcher(api, watcher::Config::default()).boxed();
    let mut joined = Vec::new();
    while !waiting.is_empty() {
        match events.next().await {
            Some(Ok(watcher::Event::Apply(node) | watcher::Event::InitApply(node))) => {
                if let Some(subnet) = node.spec.as_ref().and_then(|spec| spec.pod_cidr.clone())
                    && let Some(machine) = waiting.remove(node.name_any().as_str())
                {
                    install_bridge(provisioner, machine, &subnet).await?;
                    joined.push((machine, subnet));
                    span.progress(format!(
                        "{} of {count} nodes have a pod subnet",
                        joined.len()
                    ));
                }
            }
            Some(Ok(_)) => {}
            Some(Err(error)) => {
                span.progress(format!("the watch on nodes was interrupted: {error}"));
                tokio::time::sleep(RETRY_DELAY).await;
            }
            None => break,
        }
    }
    set_routes(provisioner, &joined).await
}

/// Writes the CNI configuration for a node's pod subnet.
async fn install_bridge(provisioner: &Provisioner, node: &Machine, subnet: &str) -> Result {
    let bridge = render(
        include_str!("bridge.conflist"),
        context! { pod_cidr => subnet },
    )?;
    provisioner
        .upload(node, "/etc/cni/net.d/10-quorate.conflist", "644", &bridge)
        .await
}

/// Installs a unit on each node that adds routes to the other nodes' pod subnets.
async fn set_routes(provisioner: &Provisioner, nodes: &[(&Machine, String)]) -> Result {
    let pod_subnet = provisioner.recipe.kubernetes.pod_subnet.to_string();
    let tasks = nodes.iter().map(async |(node, node_subnet)| {
        let others = nodes.iter().filter(|(other, _)| other.name != node.name);
        let routes: Vec<_> = others
            .map(|(other, subnet)| context! { to => subnet.as_str(), via => other.ip.to_string() })
            .collect();
        let unit = render(
            include_str!("pod-routes.service"),
            context! { routes, own => node_subnet.as_str(), pod_subnet => pod_subnet.as_str() },
        )?;
        provisioner
            .upload(node, "/etc/systemd/system/pod-routes.service", "644", &unit)
            .await?;
        provisioner
            .script(node, "network", include_str!("network.sh"), &["pod-routes"])
            .await
    });
    futures::future::try_join_all(tasks).await.map(drop)
}
