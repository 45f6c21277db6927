//! Resets kubelet's restart backoff, so that containers restart as quickly as on a new cluster.

use std::time::Duration;

use futures::future::try_join_all;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::ListParams;
use quorate_engine::failure::{Result, run_error};
use quorate_model::NodeName;

use crate::testbed::Testbed;

/// The default period of a probe, and the longest wait for one.
const PROBE_PERIOD: Duration = Duration::from_secs(10);

/// Restarts the kubelets that have a backoff. A restarted kubelet reports a pod as not ready until
/// it has probed it, so this waits for that before the health check can begin.
pub(super) async fn forget(testbed: &Testbed) -> Result<()> {
    let each = testbed.fleet.machines().map(async |machine| {
        let ssh = testbed.fleet.ssh(&machine.name).map_err(run_error)?;
        let script = ssh.script(include_str!("forget-restarts.sh"), &[]);
        if !script
            .output()
            .await
            .map_err(run_error)?
            .stdout
            .trim()
            .is_empty()
        {
            let pods = list_pods(testbed).await;
            let period = pods.map_or(PROBE_PERIOD, |pods| {
                longest_probe_period(&pods, machine.name.as_str())
            });
            tokio::time::sleep(period).await;
        }
        Ok(())
    });
    try_join_all(each).await.map(drop)
}

async fn list_pods(testbed: &Testbed) -> Option<Vec<Pod>> {
    let pods: Api<Pod> = Api::all(testbed.access.through_balancer().await.ok()?);
    Some(pods.list(&ListParams::default()).await.ok()?.items)
}

fn longest_probe_period(pods: &[Pod], machine: &str) -> Duration {
    let specs = pods.iter().flat_map(|pod| &pod.spec);
    let here = specs.filter(|spec| {
        spec.node_name
            .as_ref()
            .is_some_and(|node| NodeName(node).short() == machine)
    });
    let containers = here.flat_map(|spec| {
        spec.containers
            .iter()
            .chain(spec.init_containers.iter().flatten())
    });
    let probes = containers
        .flat_map(|container| [&container.readiness_probe, &container.startup_probe])
        .flatten();
    let periods = probes.map(|probe| {
        probe.period_seconds.map_or(PROBE_PERIOD, |seconds| {
            Duration::from_secs(seconds.unsigned_abs().into())
        })
    });
    periods.max().unwrap_or_default().min(PROBE_PERIOD)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn wait_covers_the_slowest_probe_on_the_machine() {
        let pods = [("worker1", json!({ "periodSeconds": 2 })), ("worker2", json!({})), ("worker3", json!(null))].map(|(node, probe)| -> Pod {
            let spec = json!({ "nodeName": node, "containers": [{ "name": "a", "readinessProbe": probe }] });
            serde_json::from_value(json!({ "metadata": {}, "spec": spec })).unwrap()
        });
        let seconds = ["worker1", "worker2", "worker3"]
            .map(|machine| longest_probe_period(&pods, machine).as_secs());
        assert_eq!(seconds, [2, 10, 0]);
    }
}
