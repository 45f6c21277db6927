//! Failover tests with assertions in plain kube-rs.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use quorate::{Check, Cluster, Fault, Requests, Service, Writes};

const MINUTE: Duration = Duration::from_secs(60);

#[tokio::test]
async fn cluster_recovers_when_a_master_loses_power() -> quorate::Result {
    quorate::test("stacked-3")
        // Open connections to a dead master hang for 45 s.
        .always(Requests::api().outage_below(MINUTE))
        .always(Requests::api().new_connections().outage_below(MINUTE / 4))
        .always(Writes::to_api().none_lost())
        .run(async |cluster| {
            let fault = cluster.inject(Fault::kill("one-master")).await?;
            cluster
                .expect(Check::node_not_ready("chosen"), 2 * MINUTE)
                .await?;
            fault.revert().await?;
            recovers(&cluster).await
        })
        .await
}

#[tokio::test]
async fn cluster_recovers_when_an_etcd_member_stops() -> quorate::Result {
    quorate::test("stacked-3")
        // Open connections to the member's API server hang until its etcd is back.
        .always(Requests::api().outage_below(3 * MINUTE))
        // The TCP health check keeps sending a third of the new connections there.
        .always(Requests::api().new_connections().outage_below(MINUTE))
        .always(Writes::to_api().none_lost())
        .run(async |cluster| {
            let fault = Fault::stop_service(Service::Etcd, "not-etcd-leader");
            let fault = cluster.inject(fault).await?;
            cluster.wait(MINUTE / 2).await?;
            let others = Check::node_ready("masters except chosen");
            cluster.expect(others, MINUTE).await?;
            fault.revert().await?;
            recovers(&cluster).await
        })
        .await
}

async fn recovers(cluster: &Cluster) -> quorate::Result {
    let nodes = async || all_nodes_are_ready(cluster.client()).await;
    cluster
        .eventually("all nodes Ready", 3 * MINUTE, nodes)
        .await?;
    let pods = async || each_node_has_one_pod(cluster.client()).await;
    cluster
        .eventually("one pod per node", 2 * MINUTE, pods)
        .await
}

async fn all_nodes_are_ready(client: Client) -> quorate::Result {
    let nodes: Api<Node> = Api::all(client);
    for node in nodes.list(&ListParams::default()).await? {
        let name = node.name_any();
        let conditions = node.status.and_then(|status| status.conditions);
        let ready = conditions
            .into_iter()
            .flatten()
            .find(|condition| condition.type_ == "Ready");
        if ready.is_none_or(|ready| ready.status != "True") {
            return Err(format!("{name} is not Ready").into());
        }
    }
    Ok(())
}

async fn each_node_has_one_pod(client: Client) -> quorate::Result {
    let nodes = Api::<Node>::all(client.clone())
        .list(&ListParams::default())
        .await?;
    let expected: Vec<String> = nodes.iter().map(ResourceExt::name_any).collect();
    let pods: Api<Pod> = Api::namespaced(client, "default");
    let mut ready_on = Vec::new();
    for pod in pods
        .list(&ListParams::default().labels("name=sh-cgi"))
        .await?
    {
        let conditions = pod.status.and_then(|status| status.conditions);
        let ready = conditions
            .into_iter()
            .flatten()
            .find(|condition| condition.type_ == "Ready");
        if ready.is_some_and(|ready| ready.status == "True") {
            ready_on.extend(pod.spec.and_then(|spec| spec.node_name));
        }
    }
    let count = |node: &String| ready_on.iter().filter(|other| *other == node).count();
    if expected.iter().any(|node| count(node) != 1) {
        return Err(format!("the ready pods are on {ready_on:?}").into());
    }
    Ok(())
}
