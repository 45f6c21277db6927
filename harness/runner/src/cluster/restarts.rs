//! Resets kubelet's restart backoff, so that containers restart as quickly as on a new cluster.

use std::time::Duration;

use futures::future::{join_all, try_join_all};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use quorate_engine::failure::{Result, run_error};
use quorate_model::{MachineName, NodeName};
use quorate_observers::probe::time::from_api;
use tokio::time::{sleep, timeout};

use crate::testbed::Testbed;
use crate::workload::{POLL_INTERVAL, probes};

/// The default period of a probe, and the longest wait for one.
const PROBE_PERIOD: Duration = Duration::from_secs(10);

/// Restarts the kubelets that have a backoff.
pub(super) async fn forget(testbed: &Testbed) -> Result<()> {
    let client = testbed.access.through_balancer().await.map_err(run_error)?;
    let before = probed_pods(&client).await;
    let each = testbed.fleet.machines().map(async |machine| {
        let ssh = testbed.fleet.ssh(&machine.name).map_err(run_error)?;
        let script = ssh.script(include_str!("forget-restarts.sh"), &[]);
        if !script.output().await.map_err(run_error)?.stdout.is_empty() {
            let probed = await_probes(&client, before.as_deref(), &machine.name);
            // Newer kubelets keep their pods ready, so there may be nothing to see.
            let _ = timeout(PROBE_PERIOD, probed).await;
        }
        Ok(())
    });
    try_join_all(each).await.map(drop)
}

/// Waits until the machine's pods have become ready again. A restarted kubelet reports a pod as not
/// ready until it has probed it, which must not happen after the health check.
async fn await_probes(client: &Client, before: Option<&[Pod]>, machine: &MachineName) {
    loop {
        sleep(POLL_INTERVAL).await;
        let (Some(before), Some(now)) = (before, probed_pods(client).await) else {
            continue;
        };
        let waiting = not_yet_probed(before, &now, machine);
        if waiting.is_empty() {
            return;
        }
        join_all(waiting.into_iter().map(|pod| probes::trigger(client, pod))).await;
    }
}

async fn probed_pods(client: &Client) -> Option<Vec<Pod>> {
    let all: Api<Pod> = Api::all(client.clone());
    let mut pods = all.list(&ListParams::default()).await.ok()?.items;
    pods.retain(|pod| {
        let mut containers = pod.spec.iter().flat_map(|spec| {
            spec.containers
                .iter()
                .chain(spec.init_containers.iter().flatten())
        });
        containers.any(|container| {
            container.readiness_probe.is_some() || container.startup_probe.is_some()
        })
    });
    Some(pods)
}

fn not_yet_probed<'a>(before: &[Pod], now: &'a [Pod], machine: &MachineName) -> Vec<&'a Pod> {
    let is_here = |pod: &&Pod| {
        let node = pod.spec.as_ref().and_then(|spec| spec.node_name.as_ref());
        node.is_some_and(|node| machine == NodeName(node).short())
    };
    let has_turned_ready = |pod: &Pod| {
        let old = before.iter().find(|old| old.uid() == pod.uid());
        ready_since(pod) > old.and_then(ready_since)
    };
    now.iter()
        .filter(is_here)
        .filter(|pod| !has_turned_ready(pod))
        .collect()
}

fn ready_since(pod: &Pod) -> Option<Timestamp> {
    let mut conditions = pod.status.as_ref()?.conditions.iter().flatten();
    let ready =
        conditions.find(|condition| condition.type_ == "Ready" && condition.status == "True")?;
    Some(from_api(ready.last_transition_time.as_ref()?.0))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn pod_counts_as_probed_once_it_has_turned_ready_again() {
        let pod = |status: &str, second: u8| -> [Pod; 1] {
            let ready = json!({ "type": "Ready", "status": status, "lastTransitionTime": format!("2027-01-01T00:00:0{second}Z") });
            let pod = json!({ "metadata": {}, "spec": { "nodeName": "worker1", "containers": [] }, "status": { "conditions": [ready] } });
            [serde_json::from_value(pod).unwrap()]
        };
        let before = pod("True", 1);
        for (now, machine, waiting) in [
            (pod("True", 1), "worker1", 1),
            (pod("False", 5), "worker1", 1),
            (pod("True", 6), "worker1", 0),
            (pod("True", 1), "worker2", 0),
        ] {
            assert_eq!(
                not_yet_probed(&before, &now, &machine.into()).len(),
                waiting,
                "{now:?}"
            );
        }
    }
}
