//! Finds the containers that have ended, in the status of their pods.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerState, ContainerStatus, Pod};
use kube::{Api, Client, ResourceExt};
use quorate_model::event::names::CONTAINERS;
use quorate_model::event::{EventKind, Exit, ForcedDeletion, RestartPolicy};

use super::ObserverContext;
use super::watch::{self, containers, key, machine, restart_policy, watch};

/// The exit code that kubelet reports for a container that its runtime has lost.
const LOST: i32 = 137;

/// Watches for containers that end, in all namespaces, until cancelled.
pub(super) async fn record(client: Client, context: ObserverContext) {
    let mut seen = SeenContainers::default();
    let exits = move |pod: &Pod, deleted| seen.exits(pod, deleted);
    watch(CONTAINERS, Api::all(client), exits, context).await;
}

/// The last state of each container whose end has not been reported, by its pod and its name. If the
/// runtime loses a container, kubelet forgets it as soon as the next one runs.
#[derive(Default)]
struct SeenContainers(BTreeMap<String, BTreeMap<String, ContainerState>>);

impl SeenContainers {
    /// The last ends of each container of a pod that kubelet starts again, sidecars included.
    fn exits(&mut self, pod: &Pod, deleted: bool) -> Vec<EventKind> {
        let node = pod.spec.as_ref().and_then(|it| it.node_name.as_deref());
        let Some(node) = node.filter(|_| !deleted) else {
            self.0.remove(&key(pod));
            return Vec::from_iter(forced_deletion(pod));
        };
        let seen = self.0.entry(key(pod)).or_default();
        let mut exits = Vec::new();
        for container in containers(pod) {
            let name = &container.name;
            let current = container.state.iter();
            let current = current.filter(|_| awaits_restart(pod, container));
            let reported = container.last_state.iter().chain(current);
            let reported = Vec::from_iter(reported.filter(|it| end(it).is_some()));

            let mut last = seen.remove(name);
            let forgotten = last.take_if(|it| is_forgotten(it, container));
            let is_expected_to_exit = is_init_container(pod, container);
            // In place of a lost container, kubelet may report the one before it.
            let known = last.into_iter().chain(container.state.clone());
            if let Some(latest) = known.filter(|it| start(it).is_some()).max_by_key(start)
                && !is_expected_to_exit
                && reported.iter().all(|it| start(it) != start(&latest))
            {
                seen.insert(name.clone(), latest);
            }

            for state in forgotten.iter().filter(|_| is_live(pod)).chain(reported) {
                let code = state.terminated.as_ref().map_or(LOST, |it| it.exit_code);
                if is_expected_to_exit && code == 0 {
                    continue;
                }
                let next_start = starts(container).find(|it| Some(*it) > start(state));
                let reason = state
                    .terminated
                    .as_ref()
                    .and_then(|end| end.reason.as_deref());
                exits.push(EventKind::Exit(Exit {
                    pod: key(pod),
                    container: name.clone(),
                    node: machine(node),
                    code,
                    is_out_of_memory: reason == Some("OOMKilled"),
                    memory_limit: memory_limit(pod, name),
                    started: start(state),
                    ended: end(state).or(next_start),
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

/// Reports a deleted pod whose kubelet had no chance to report a last crash.
fn forced_deletion(pod: &Pod) -> Option<EventKind> {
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
            pod: key(pod),
            node: machine(node),
        })
    })
}

/// Whether a status shows that a container has ended, but no longer has its details.
fn is_forgotten(earlier: &ContainerState, container: &ContainerStatus) -> bool {
    match starts(container).find(|it| Some(*it) >= start(earlier)) {
        Some(next) => Some(next) != start(earlier),
        // Until the next one starts, kubelet reports an end without any time.
        None => states(container).any(|it| it.terminated.is_some() && end(it).is_none()),
    }
}

/// Oldest first.
fn states(container: &ContainerStatus) -> impl Iterator<Item = &ContainerState> {
    container.last_state.iter().chain(&container.state)
}

fn starts(container: &ContainerStatus) -> impl Iterator<Item = Timestamp> {
    states(container).filter_map(start)
}

fn end(state: &ContainerState) -> Option<Timestamp> {
    Some(state.terminated.as_ref()?.finished_at.as_ref()?.0)
}

fn start(state: &ContainerState) -> Option<Timestamp> {
    let running = state.running.as_ref().map(|it| &it.started_at);
    let ended = state.terminated.as_ref().map(|it| &it.started_at);
    Some(running.or(ended)?.as_ref()?.0)
}

/// Sidecars do not count, although they are listed as init containers.
fn is_init_container(pod: &Pod, container: &ContainerStatus) -> bool {
    let lists = pod.spec.iter().flat_map(|it| &it.init_containers);
    lists
        .flatten()
        .any(|it| it.name == container.name && it.restart_policy.as_deref() != Some("Always"))
}

/// Whether a pod is neither done nor being deleted.
fn is_live(pod: &Pod) -> bool {
    let phase = pod.status.as_ref().and_then(|it| it.phase.as_deref());
    matches!(phase, Some("Pending" | "Running")) && pod.metadata.deletion_timestamp.is_none()
}

/// Whether a container has ended, and kubelet will start it again.
fn awaits_restart(pod: &Pod, container: &ContainerStatus) -> bool {
    let is_done = |it| will_restart(pod, it) == Some(false);
    let main = pod
        .status
        .as_ref()
        .and_then(|it| it.container_statuses.as_ref());
    // Then kubelet stops the sidecars, although the pod is still running.
    let has_finished = main.is_some_and(|all| all.iter().all(is_done));
    will_restart(pod, container) == Some(true) && is_live(pod) && !has_finished
}

/// What the restart policy says about a container, if that has ended.
fn will_restart(pod: &Pod, container: &ContainerStatus) -> Option<bool> {
    let end = container.state.as_ref()?.terminated.as_ref()?;
    let spec = pod.spec.as_ref()?;
    let mut init_containers = spec.init_containers.iter().flatten();
    let policy = match init_containers.find(|it| it.name == container.name) {
        Some(init) => init.restart_policy.as_ref(),
        None => {
            let own = spec.containers.iter().find(|it| it.name == container.name);
            own.and_then(|it| it.restart_policy.as_ref())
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

    /// The exit codes that these statuses of a pod report, one after the other.
    fn codes(statuses: impl IntoIterator<Item = Value>) -> Vec<i32> {
        let spec = json!({ "nodeName": "m1", "restartPolicy": "Always", "initContainers": [{ "name": "init" }] });
        let mut seen = SeenContainers::default();
        let events = statuses.into_iter().flat_map(|status| {
            let pod = json!({ "spec": spec, "status": status });
            seen.exits(&serde_json::from_value(pod).unwrap(), false)
        });
        let code = |event| match event {
            EventKind::Exit(exit) => exit.code,
            other => panic!("{other:?}"),
        };
        events.map(code).collect()
    }

    #[test]
    fn each_container_has_its_own_exit_except_an_init_container_that_succeeds() {
        let [init, sidecar, a, b] =
            ["init", "sidecar", "a", "b"].map(|it| json!({ "name": it, "lastState": ended(0, 1) }));
        let status =
            json!({ "initContainerStatuses": [init, sidecar], "containerStatuses": [a, b] });
        assert_eq!(codes([status]), [0, 0, 0]);
    }

    #[test]
    fn a_container_that_waits_for_its_restart_has_an_exit_unless_its_pod_has_ended() {
        for (phase, exits) in [("Running", 1), ("Failed", 0)] {
            let container = json!({ "state": ended(1, 1) });
            let status = json!({ "phase": phase, "containerStatuses": [container] });
            assert_eq!(codes([status]).len(), exits);
        }
    }

    #[test]
    fn a_sidecar_may_end_when_its_job_has_finished() {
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
            assert_eq!(SeenContainers::default().exits(&pod, false).len(), exits);
        }
    }

    #[test]
    fn a_container_that_kubelet_has_forgotten_has_exited_once() {
        let none = || json!({});
        let missed = || json!({ "terminated": { "exitCode": LOST } });
        for (later, expected) in [
            (vec![(none(), none()), (none(), running(1))], &[][..]),
            (vec![(none(), running(5))], &[LOST]),
            (vec![(missed(), none())], &[LOST]),
            (
                vec![(none(), ended(1, 0)), (none(), running(5))],
                &[1, LOST],
            ),
            (vec![(missed(), none()), (missed(), running(5))], &[LOST]),
            (vec![(none(), ended(1, 1)), (none(), running(5))], &[1]),
            (vec![(ended(1, 1), none()), (none(), running(5))], &[1]),
            (vec![(ended(1, 3), running(5))], &[LOST, 1]),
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
            assert_eq!(forced_deletion(&pod.unwrap()).is_some(), expected);
        }
    }
}
