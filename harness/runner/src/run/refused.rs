//! Reports the connections that the fence has refused. They show what a workload depends on.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use quorate_model::event::EventKind;
use serde::Deserialize;
use serde_json::Value;

use super::testbed::Testbed;

const DEADLINE: Duration = Duration::from_secs(10);

/// An entry of the set `refused` in fence.nft.
#[derive(Debug, Deserialize)]
struct RefusedConnection {
    from: String,
    to: String,
    protocol: String,
    port: u16,
}

/// Notes under the verdict what each sender has tried to reach.
pub(super) async fn report(testbed: &Testbed) {
    let fleet = &testbed.fleet;
    let note = |message| testbed.recorder.record(EventKind::Caveat { message });
    let each = fleet
        .machines()
        .filter(|_| fleet.is_built())
        .map(async |machine| {
            let script = fleet
                .ssh(&machine.name)
                .ok()?
                .script(include_str!("refused.sh"), &[]);
            let output = script
                .deadline(fleet.timeout(DEADLINE))
                .output()
                .await
                .ok()?;
            Some((machine.name.as_str(), parse(&output.stdout)))
        });
    let mut refused = Vec::new();
    for (machine, connections) in join_all(each).await.into_iter().flatten() {
        match connections {
            Some(connections) => refused.extend(connections.into_iter().map(|it| (machine, it))),
            None if fleet.in_containers() => note(format!(
                "something removed the fence inside {machine}. The fence on this host does not list what it refuses"
            )),
            None => note(format!(
                "something removed the fence of {machine}, so its packets could leave the cluster"
            )),
        }
    }
    if refused.is_empty() {
        return;
    }
    let pods = testbed.list::<Pod>("").await.unwrap_or_default();
    let mut by_sender: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (
        machine,
        RefusedConnection {
            from,
            to,
            protocol,
            port,
        },
    ) in refused
    {
        let sender = pod_at(&pods, &from).unwrap_or_else(|| format!("{machine} ({from})"));
        by_sender
            .entry(sender)
            .or_default()
            .insert(format!("{to}:{port} ({protocol})"));
    }
    for (sender, destinations) in by_sender {
        let destinations = Vec::from_iter(destinations).join(", ");
        note(format!(
            "the fence refused connections from {sender} to {destinations}. `allow-egress` in the topology lets them pass"
        ));
    }
}

/// `None` if the machine has no fence.
fn parse(printed: &str) -> Option<Vec<RefusedConnection>> {
    let listed: Value = serde_json::from_str(printed).ok()?;
    let entries = listed["nftables"][1]["set"]["elem"]
        .as_array()
        .into_iter()
        .flatten();
    Some(
        entries
            .filter_map(|it| RefusedConnection::deserialize(&it["concat"]).ok())
            .collect(),
    )
}

fn pod_at(pods: &[Pod], address: &str) -> Option<String> {
    let pod = pods.iter().find(|pod| {
        pod.status
            .as_ref()
            .is_some_and(|it| it.pod_ip.as_deref() == Some(address) && it.pod_ip != it.host_ip)
    })?;
    Some(format!("the pod {}/{}", pod.namespace()?, pod.name_any()))
}
