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
use minijinja::{Value, context};

use super::calico;
use super::context::{Provisioner, Result};
use crate::model::Machine;
use crate::record::Span;
use crate::template::render;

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
            .topology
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
    // With every provider, the host has the first address.
    let gateway = provisioner
        .topology
        .network
        .hosts()
        .next()
        .map(|it| it.to_string());
    let values = context! { address => node.ip.to_string(), gateway };
    let unit = render(include_str!("one-network.service"), values)?;
    let script = include_str!("one-network.sh");
    provisioner
        .upload(node, "/usr/local/sbin/quorate-one-network", "755", script)
        .await?;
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

/// Connects each node as soon as it has joined.
async fn connect_all(provisioner: &Provisioner, span: Arc<Span>) -> Result {
    let nodes: Vec<&Machine> = provisioner.topology.nodes().collect();
    let api: Api<Node> = Api::all(provisioner.access.through_balancer().await?);
    let mut events = watcher(api, watcher::Config::default()).boxed();
    let mut subnets: BTreeMap<String, String> = BTreeMap::new();
    while subnets.len() < nodes.len() {
        match events.next().await {
            Some(Ok(watcher::Event::Apply(node) | watcher::Event::InitApply(node))) => {
                let Some(subnet) = node.spec.as_ref().and_then(|spec| spec.pod_cidr.clone()) else {
                    continue;
                };
                if subnets.insert(node.name_any(), subnet.clone()).as_ref() != Some(&subnet) {
                    span.progress(format!(
                        "{} of {} nodes have a pod subnet",
                        subnets.len(),
                        nodes.len()
                    ));
                    configure(provisioner, &nodes, &subnets).await?;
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
    Ok(())
}

/// Configures the bridge and the routes of every machine whose subnet is known.
async fn configure(
    provisioner: &Provisioner,
    nodes: &[&Machine],
    subnets: &BTreeMap<String, String>,
) -> Result {
    let known: Vec<(&Machine, &String)> = nodes
        .iter()
        .filter_map(|machine| Some((*machine, subnets.get(machine.name.as_str())?)))
        .collect();
    let configured = known.iter().map(|(machine, subnet)| async {
        let others = known.iter().filter(|(other, _)| other.name != machine.name);
        let routes: Vec<Value> = others
            .map(|(other, subnet)| context! { to => subnet.as_str(), via => other.ip.to_string() })
            .collect();
        let unit = render(
            include_str!("pod-routes.service"),
            context! { routes, own => subnet.as_str() },
        )?;
        let bridge = render(
            include_str!("bridge.conflist"),
            context! { pod_cidr => subnet.as_str() },
        )?;
        provisioner
            .upload(
                machine,
                "/etc/systemd/system/pod-routes.service",
                "644",
                &unit,
            )
            .await?;
        provisioner
            .script(
                machine,
                "network",
                include_str!("network.sh"),
                &["pod-routes"],
            )
            .await?;
        provisioner
            .upload(
                machine,
                "/etc/cni/net.d/10-quorate.conflist",
                "644",
                &bridge,
            )
            .await
    });
    futures::future::try_join_all(configured).await.map(drop)
}
