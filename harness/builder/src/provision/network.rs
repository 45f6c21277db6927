//! Connects pods: with Calico, or with a bridge on each machine and routes between the machines. If
//! the workload brings a plugin, only prepares the machines for it.
//!
//! A node gets its pod subnet when it joins.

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

const DEADLINE: Duration = Duration::from_secs(420);
/// The pause before a broken watch is resumed. It breaks when an etcd member is added.
const PAUSE: Duration = Duration::from_millis(200);

/// Connects the pods of all nodes.
pub(super) async fn connect(provisioner: &Provisioner) -> Result {
    if let Some(calico) = &provisioner.image.software.calico {
        return calico::install(provisioner, calico).await;
    }
    if provisioner.recipe.kubernetes.network_plugin.is_workload() {
        let each = provisioner
            .cluster
            .nodes()
            .map(|node| prepare_for_plugin(provisioner, node));
        let work = |_| futures::future::try_join_all(each);
        let title = "prepare the machines for the network plugin";
        return provisioner
            .step(title, None, DEADLINE, work)
            .await
            .map(drop);
    }
    let work = |span| connect_all(provisioner, span);
    provisioner
        .step("connect the pods", None, DEADLINE, work)
        .await
}

/// Makes a node use the private network for everything, now and after each boot.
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

/// Gives each node its bridge as soon as it has joined, and then connects them all.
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
                tokio::time::sleep(PAUSE).await;
            }
            None => break,
        }
    }
    set_routes(provisioner, &joined).await
}

/// Gives a node the bridge for its pods.
async fn install_bridge(provisioner: &Provisioner, node: &Machine, subnet: &str) -> Result {
    let bridge = render(
        include_str!("bridge.conflist"),
        context! { pod_cidr => subnet },
    )?;
    provisioner
        .upload(node, "/etc/cni/net.d/10-quorate.conflist", "644", &bridge)
        .await
}

/// Sets the routes between nodes with these pod subnets.
async fn set_routes(provisioner: &Provisioner, nodes: &[(&Machine, String)]) -> Result {
    let pod_subnet = provisioner.recipe.kubernetes.pod_subnet.to_string();
    let each = nodes.iter().map(async |(node, own)| {
        let others = nodes.iter().filter(|(other, _)| other.name != node.name);
        let routes: Vec<_> = others
            .map(|(other, subnet)| context! { to => subnet.as_str(), via => other.ip.to_string() })
            .collect();
        let unit = render(
            include_str!("pod-routes.service"),
            context! { routes, own => own.as_str(), pod_subnet => pod_subnet.as_str() },
        )?;
        provisioner
            .upload(node, "/etc/systemd/system/pod-routes.service", "644", &unit)
            .await?;
        provisioner
            .script(node, "network", include_str!("network.sh"), &["pod-routes"])
            .await
    });
    futures::future::try_join_all(each).await.map(drop)
}
