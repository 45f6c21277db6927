//! Verifies that a network fault affects pod traffic. A user-supplied network plugin may bypass the
//! fault's rules, in which case the scenario would pass without testing anything.

use futures::future::join_all;
use quorate_engine::failure::{Result, run_error, unobserved};
use quorate_model::gap::Gap;
use quorate_model::problem::Problem;
use quorate_model::{
    Direction, Effect, FaultAction, MachineName, NetworkPlugin, Obstacle, Owner, OwnerKind,
};
use quorate_observers::Relay;
use quorate_steps::check::reach;
use quorate_steps::check::reach::{POD_NETWORK, PodAddress};

use crate::testbed::Testbed;

/// A network path from a pod to a pod on another machine.
struct PodPath {
    from: PodAddress,
    to: PodAddress,
}

/// Injects a fault, and fails if pods that it should separate still reach each other.
pub(super) async fn verify(
    testbed: &Testbed,
    action: &FaultAction,
    on: &[MachineName],
    inject: impl Future<Output = Result<()>>,
) -> Result<()> {
    let has_user_plugin = testbed.scenario.cluster.network_plugin == Some(NetworkPlugin::Workload);
    let paths = if has_user_plugin {
        affected_paths(testbed, action, on)
    } else {
        Vec::new()
    };
    if paths.is_empty() {
        return inject.await;
    }
    let Some(machine) = on.first() else {
        return inject.await;
    };
    let before = open_paths(testbed, action, paths).await?;
    inject.await?;
    let fault = action.describe(machine);
    if before.is_empty() {
        testbed.recorder.gap(Gap::new(
            format!("unverified:{}/{machine}", action.name),
            format!("the effect of `{fault}` between pods"),
            "the pods were already disconnected",
            "wait for `cluster: working` before this fault",
        ));
    }
    let Some(PodPath { from, to }) = open_paths(testbed, action, before)
        .await?
        .into_iter()
        .next()
    else {
        return Ok(());
    };
    Err(run_error(Problem::new(
        format!(
            "after `{fault}`, a pod on {} still reaches a pod on {}: the network plugin bypasses the fault",
            from.machine, to.machine
        ),
        "use a fault that the plugin cannot bypass: `partition` instead of `block`, or `isolate` instead of `partition`",
    )))
}

/// Returns the paths that a fault should cut.
fn affected_paths(testbed: &Testbed, action: &FaultAction, on: &[MachineName]) -> Vec<PodPath> {
    let cluster = &testbed.scenario.cluster;
    let history = testbed.monitor.history();
    let pods = history.pods.current().values();
    let running = pods.filter(|pod| {
        pod.owner == Owner::named(OwnerKind::DaemonSet, POD_NETWORK)
            && pod.phase == "Running"
            && !pod.terminating
    });
    let pods: Vec<PodAddress> = running
        .filter_map(|pod| {
            Some(PodAddress {
                name: pod.pod.clone(),
                machine: pod.node.clone()?,
                address: pod.address.clone()?,
            })
        })
        .filter(|pod| history.halted_state(&pod.machine).is_none())
        .collect();
    let mut paths = Vec::new();
    for inside in pods.iter().filter(|pod| on.contains(&pod.machine)) {
        for outside in pods.iter().filter(|pod| !on.contains(&pod.machine)) {
            let role = cluster.machines[&outside.machine].role;
            let peers = action.partitioned_from();
            let is_cut = action.has(&Effect::Unplugged)
                || peers.is_some_and(|peers| peers.include(&outside.machine, role));
            let (from, to) = match action.blocked_ports() {
                Some((_, Direction::In)) => (outside, inside),
                Some(_) => (inside, outside),
                None if is_cut => (inside, outside),
                None => continue,
            };
            paths.push(PodPath {
                from: from.clone(),
                to: to.clone(),
            });
        }
    }
    paths
}

/// Returns the subset of `paths` on which packets still arrive.
async fn open_paths(
    testbed: &Testbed,
    action: &FaultAction,
    paths: Vec<PodPath>,
) -> Result<Vec<PodPath>> {
    let blocked = action
        .blocked_ports()
        .and_then(|(ports, _)| ports.first().copied());
    let port = blocked.unwrap_or(reach::PORT);
    let each = paths.iter().map(async |PodPath { from, to }| {
        let pod = Relay::in_pod(&testbed.fleet, &from.machine, &from.address);
        match reach::request(&pod, &to.address, port).await {
            Ok(None) => Ok(true),
            // Nothing listens on a blocked port, but a refused connection proves that packets
            // arrive.
            Ok(Some(error)) => Ok(blocked.is_some() && !error.is_timeout()),
            // The pod no longer exists, so it sends nothing.
            Err(unknown) if unknown.obstacle == Obstacle::Cluster => Ok(false),
            Err(unknown) => Err(unobserved("cannot verify the fault between pods", unknown)),
        }
    });
    let arrived: Vec<bool> = join_all(each).await.into_iter().collect::<Result<_>>()?;
    let paths = paths.into_iter().zip(arrived);
    Ok(paths
        .filter(|(_, arrived)| *arrived)
        .map(|(path, _)| path)
        .collect())
}
