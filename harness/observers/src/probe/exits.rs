//! Detects container exits from pod statuses.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerState, ContainerStatus, Pod};
use kube::ResourceExt;
use quorate_model::event::{EventKind, Exit, ForcedDeletion, RestartPolicy};
use quorate_model::{NodeMapping, NodeName};

use super::time::from_api;
use super::watch::{self, containers, key, restart_policy};

/// The exit code that kubelet reports for a container that the runtime has lost.
const LOST_EXIT_CODE: i32 = 137;

/// Returns a function that finds the container exits in successive versions of pods.
pub(super) fn detector() -> impl FnMut(&Pod, bool, &NodeMapping) -> Vec<EventKind> {
    let mut seen = SeenContainers::default();
    move |pod, deleted, nodes| seen.exits(pod, deleted, nodes)
}

/// The last observed state of each container for which kubelet has not yet shown an exit, by pod
/// and container name. If the runtime loses track of a container, kubelet drops it from the pod
/// status once its replacement starts, so its exit can only be inferred from this state.
#[derive(Default)]
struct SeenContainers(BTreeMap<String, BTreeMap<String, ContainerState>>);

impl SeenContainers {
    /// Returns events for the latest exits of a pod's restartable containers, including sidecars.
    fn exits(&mut self, pod: &Pod, deleted: bool, nodes: &NodeMapping) -> Vec<EventKind> {
        let node = pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref());
        let (Some(node), false) = (node, deleted) else {
            self.0.remove(&key(pod));
            return Vec::from_iter(forced_deletion(pod, nodes));
        };
        let seen = self.0.entry(key(pod)).or_default();
        let mut exits = Vec::new();
        for container in containers(pod) {
            let name = &container.name;
            let current = if awaits_restart(pod, container) {
                container.state.as_ref()
            } else {
                None
            };
            let reported = container.last_state.iter().chain(current);
            let reported = Vec::from_iter(reported.filter(|state| finish_time(state).is_some()));

            let mut last = seen.remove(name);
            let forgotten = last.take_if(|state| is_forgotten(state, container));
            let is_expected_to_exit = is_init_container(pod, container);
            // After a container is lost, kubelet may show an older instance, so remember the
            // instance that started last.
            let candidates = last.into_iter().chain(container.state.clone());
            if let Some(latest) = candidates
                .filter(|state| start(state).is_some())
                .max_by_key(start)
                && !is_expected_to_exit
                && reported.iter().all(|state| start(state) != start(&latest))
            {
                seen.insert(name.clone(), latest);
            }

            for state in forgotten.iter().filter(|_| is_live(pod)).chain(reported) {
                let code = state
                    .terminated
                    .as_ref()
                    .map_or(LOST_EXIT_CODE, |end| end.exit_code);
                if is_expected_to_exit && code == 0 {
                    continue;
                }
                let next_start =
                    start_times(container).find(|started| Some(*started) > start(state));
                let reason = state
                    .terminated
                    .as_ref()
                    .and_then(|end| end.reason.as_deref());
                exits.push(EventKind::Exit(Exit {
                    pod: key(pod).into(),
                    container: name.clone(),
                    node: nodes.machine_of(NodeName(node)),
                    code,
                    is_out_of_memory: reason == Some("OOMKilled"),
                    memory_limit: memory_limit(pod, name),
                    started: start(state),
                    ended: finish_time(state).or(next_start),
                }));
            }
        }
        exits
    }
}

fn memory_limit(pod: &Pod, name: &str) -> Option<String> {
    let mut containers = pod.spec.as_ref()?.containers.iter();
    let resources = containers
        .find(|container| container.name == name)?
        .resources
        .as_ref()?;
    Some(resources.limits.as_ref()?.get("memory")?.0.clone())
}

/// Returns an event if the pod was force-deleted. A crash just before the deletion would never
/// appear in the pod's status.
fn forced_deletion(pod: &Pod, nodes: &NodeMapping) -> Option<EventKind> {
    let node = pod.spec.as_ref()?.node_name.as_deref()?;
    let is_forced = pod.metadata.deletion_grace_period_seconds == Some(0);
    let is_running = watch::starts(pod).next().is_some();
    // kubelet always deletes the mirror of a static pod by force.
    let is_mirror = pod
        .annotations()
        .contains_key("kubernetes.io/config.mirror");
    let can_crash = restart_policy(pod) != RestartPolicy::Never;
    (is_forced && is_running && can_crash && !is_mirror).then(|| {
        EventKind::ForcedDeletion(ForcedDeletion {
            pod: key(pod).into(),
            node: nodes.machine_of(NodeName(node)),
        })
    })
}

/// Whether the container instance seen in `earlier` has exited and is no longer in the status.
fn is_forgotten(earlier: &ContainerState, container: &ContainerStatus) -> bool {
    match start_times(container).find(|started| Some(*started) >= start(earlier)) {
        Some(next) => Some(next) != start(earlier),
        // Until the replacement starts, kubelet reports a termination without timestamps.
        None => states(container)
            .any(|state| state.terminated.is_some() && finish_time(state).is_none()),
    }
}

/// The container's previous and current states, in that order.
fn states(container: &ContainerStatus) -> impl Iterator<Item = &ContainerState> {
    container.last_state.iter().chain(&container.state)
}

fn start_times(container: &ContainerStatus) -> impl Iterator<Item = Timestamp> {
    states(container).filter_map(start)
}

fn finish_time(state: &ContainerState) -> Option<Timestamp> {
    Some(from_api(state.terminated.as_ref()?.finished_at.as_ref()?.0))
}

fn start(state: &ContainerState) -> Option<Timestamp> {
    let running = state.running.as_ref().map(|running| &running.started_at);
    let ended = state
        .terminated
        .as_ref()
        .map(|terminated| &terminated.started_at);
    Some(from_api(running.or(ended)?.as_ref()?.0))
}

/// Whether the container is a regular init container, as opposed to a native sidecar.
fn is_init_container(pod: &Pod, container: &ContainerStatus) -> bool {
    let lists = pod.spec.iter().flat_map(|spec| &spec.init_containers);
    lists
        .flatten()
        .any(|init| init.name == container.name && init.restart_policy.as_deref() != Some("Always"))
}

/// Whether a pod is neither done nor being deleted.
fn is_live(pod: &Pod) -> bool {
    matches!(watch::phase(pod), Some("Pending" | "Running"))
        && pod.metadata.deletion_timestamp.is_none()
}

/// Whether a container has exited and kubelet will restart it.
fn awaits_restart(pod: &Pod, container: &ContainerStatus) -> bool {
    let is_done = |container| will_restart(pod, container) == Some(false);
    let main = pod
        .status
        .as_ref()
        .and_then(|status| status.container_statuses.as_ref());
    // Once the main containers finish, kubelet stops the sidecars while the pod is still Running.
    let has_finished = main.is_some_and(|all| all.iter().all(is_done));
    will_restart(pod, container) == Some(true) && is_live(pod) && !has_finished
}

/// Whether the restart policy restarts a terminated container. `None` if it has not terminated.
fn will_restart(pod: &Pod, container: &ContainerStatus) -> Option<bool> {
    let end = container.state.as_ref()?.terminated.as_ref()?;
    let spec = pod.spec.as_ref()?;
    let mut init_containers = spec.init_containers.iter().flatten();
    let policy = match init_containers.find(|init| init.name == container.name) {
        Some(init) => init.restart_policy.as_ref(),
        None => {
            let container_spec = spec
                .containers
                .iter()
                .find(|main| main.name == container.name);
            container_spec
                .and_then(|main| main.restart_policy.as_ref())
                .or(spec.restart_policy.as_ref())
        }
    };
    Some(match policy.map(String::as_str) {
        Some("Always") => true,
        Some("OnFailure") => end.exit_code != 0,
        _ => false,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn time(second: u8) -> String {
        format!("2026-01-01T00:00:{second:02}Z")
    }

    fn running(since: u8) -> Value {
        json!({ "running": { "startedAt": time(since) } })
    }

    fn ended(code: i32, since: u8) -> Value {
        json!({ "terminated": { "exitCode": code, "startedAt": time(since), "finishedAt": time(since + 1) } })
    }

    /// Feeds successive statuses of one pod to the detector, and returns the reported exit codes.
    fn codes(statuses: impl IntoIterator<Item = Value>) -> Vec<i32> {
        let spec = json!({ "nodeName": "m1", "restartPolicy": "Always", "initContainers": [{ "name": "init" }] });
        let mut seen = SeenContainers::default();
        let events = statuses.into_iter().flat_map(|status| {
            let pod = json!({ "spec": spec, "status": status });
            seen.exits(
                &serde_json::from_value(pod).unwrap(),
                false,
                &NodeMapping::default(),
            )
        });
        let code = |event| match event {
            EventKind::Exit(exit) => exit.code,
            other => panic!("{other:?}"),
        };
        events.map(code).collect()
    }

    #[test]
    fn exits_covers_all_containers_except_successful_init_containers() {
        let [init, sidecar, a, b] = ["init", "sidecar", "a", "b"]
            .map(|name| json!({ "name": name, "lastState": ended(0, 1) }));
        let status =
            json!({ "initContainerStatuses": [init, sidecar], "containerStatuses": [a, b] });
        assert_eq!(codes([status]), [0, 0, 0]);
    }

    #[test]
    fn exits_includes_terminated_containers_only_in_live_pods() {
        for (phase, exits) in [("Running", 1), ("Failed", 0)] {
            let container = json!({ "state": ended(1, 1) });
            let status = json!({ "phase": phase, "containerStatuses": [container] });
            assert_eq!(codes([status]).len(), exits);
        }
    }

    #[test]
    fn exits_ignores_sidecars_of_finished_jobs() {
        for (main, exits) in [(running(1), 1), (ended(0, 1), 0)] {
            let sidecar = json!({ "name": "proxy", "restartPolicy": "Always" });
            let pod = json!({
                "spec": { "nodeName": "m1", "restartPolicy": "Never", "initContainers": [sidecar] },
                "status": {
                    "phase": "Running",
                    "initContainerStatuses": [{ "name": "proxy", "state": ended(143, 1) }],
                    "containerStatuses": [{ "state": main }],
                },
            });
            let pod = serde_json::from_value(pod).unwrap();
            assert_eq!(
                SeenContainers::default()
                    .exits(&pod, false, &NodeMapping::default())
                    .len(),
                exits
            );
        }
    }

    #[test]
    fn exits_reports_a_forgotten_container_once() {
        let none = || json!({});
        let lost = || json!({ "terminated": { "exitCode": LOST_EXIT_CODE } });
        for (later, expected) in [
            (vec![(none(), none()), (none(), running(1))], &[][..]),
            (vec![(none(), running(5))], &[LOST_EXIT_CODE]),
            (vec![(lost(), none())], &[LOST_EXIT_CODE]),
            (
                vec![(none(), ended(1, 0)), (none(), running(5))],
                &[1, LOST_EXIT_CODE],
            ),
            (
                vec![(lost(), none()), (lost(), running(5))],
                &[LOST_EXIT_CODE],
            ),
            (vec![(none(), ended(1, 1)), (none(), running(5))], &[1]),
            (vec![(ended(1, 1), none()), (none(), running(5))], &[1]),
            (vec![(ended(1, 3), running(5))], &[LOST_EXIT_CODE, 1]),
        ] {
            let states = [(none(), running(1))].into_iter().chain(later.clone());
            let statuses = states.map(|(last, state)| {
                json!({ "phase": "Running", "containerStatuses": [{ "lastState": last, "state": state }] })
            });
            assert_eq!(codes(statuses), expected, "{later:?}");
        }
    }

    #[test]
    fn forced_deletion_reports_only_running_pods_without_a_grace_period() {
        let running = serde_json::json!({ "running": { "startedAt": "2026-01-01T00:00:00Z" } });
        let ended = serde_json::json!({ "terminated": { "exitCode": 0 } });
        for (grace, state, expected) in [
            (0, &running, true),
            (30, &running, false),
            (0, &ended, false),
        ] {
            let pod = serde_json::from_value(serde_json::json!({
                "metadata": { "name": "web", "deletionGracePeriodSeconds": grace },
                "spec": { "nodeName": "worker1" },
                "status": { "containerStatuses": [{ "state": state }] },
            }));
            assert_eq!(
                forced_deletion(&pod.unwrap(), &NodeMapping::default()).is_some(),
                expected
            );
        }
    }
}
