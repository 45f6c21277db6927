//! Reads the logs and crashes of pods through the API, for the machines that have no SSH.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::time::Duration;

use futures::{AsyncReadExt, StreamExt, stream};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, Pod};
use kube::api::{ListParams, LogParams};
use kube::{Api, Client, ResourceExt};
use quorate_engine::scenario::StepSource;
use quorate_model::event::Crash;
use quorate_model::logs::new_messages;
use quorate_model::problem::Error;
use quorate_model::snapshot::LoggedError;
use quorate_model::{MachineName, NodeName};
use quorate_observers::probe::answer_within;
use quorate_observers::probe::time::from_api;
use quorate_steps::fault::any_client;

use crate::testbed::Testbed;
use crate::workload::test_namespace;

const TIMEOUT: Duration = Duration::from_secs(10);
/// The number of logs to read at once.
const CONCURRENCY: usize = 8;
/// A crash-looping container can log megabytes per minute, so only the end of a log is read.
const MAX_LINES: i64 = 10_000;
/// The number of log lines that explain a crash.
const CRASH_LINES: usize = 5;
/// A container has recovered after running for this long.
const RECOVERED: Duration = Duration::from_secs(60);
/// How much log history to read from before a fault, to tell new errors from existing ones.
const BEFORE_FAULT: Duration = Duration::from_secs(20);

/// The containers on the running machines that have no SSH.
pub(super) struct Containers {
    client: Client,
    all: Vec<Container>,
}

pub(super) struct Container {
    pub(super) machine: MachineName,
    pub(super) namespace: String,
    pub(super) pod: String,
    pub(super) uid: String,
    pub(super) status: ContainerStatus,
}

/// The lines of a log, each with the time at which it was written.
pub(super) type Lines = Vec<(Timestamp, String)>;

impl Containers {
    /// Lists the containers in the `visible` namespaces. Returns `None` if every machine has SSH.
    pub(super) async fn list(
        testbed: &Testbed,
        visible: &BTreeSet<&str>,
    ) -> Result<Option<Self>, Error> {
        let cluster = &testbed.scenario.cluster;
        if cluster.without_ssh().next().is_none() {
            return Ok(None);
        }
        let client = any_client(cluster, &testbed.access).await?;
        // Of Quorate's own namespaces, only that of a Rust test has pods that log.
        let named = visible.iter().filter(|name| !name.contains('*'));
        let is_test = testbed.scenario.steps_from == StepSource::Test;
        let of_test = is_test.then(|| test_namespace::namespace(testbed));
        let mapping = cluster.node_mapping();
        let mut all = Vec::new();
        for namespace in named.map(ToString::to_string).chain(of_test) {
            let pods = Api::<Pod>::namespaced(client.clone(), &namespace);
            for pod in answer_within(TIMEOUT, pods.list(&ListParams::default())).await? {
                let node = pod.spec.as_ref().and_then(|spec| spec.node_name.as_ref());
                let Some(machine) = node.and_then(|node| mapping.find(NodeName(node))) else {
                    continue;
                };
                let history = testbed.monitor.history();
                if cluster.has_ssh(machine) || history.halted_state(machine).is_some() {
                    continue;
                }
                let status = pod.status.clone().unwrap_or_default();
                let statuses = [status.init_container_statuses, status.container_statuses];
                all.extend(
                    statuses
                        .into_iter()
                        .flatten()
                        .flatten()
                        .map(|status| Container {
                            machine: machine.clone(),
                            namespace: namespace.clone(),
                            pod: pod.name_any(),
                            uid: pod.uid().unwrap_or_default(),
                            status,
                        }),
                );
            }
        }
        Ok(Some(Self { client, all }))
    }

    /// Reads what each container that has ever started logged within `age`.
    pub(super) async fn logs(&self, age: Duration) -> Vec<(&Container, Result<Lines, Error>)> {
        let started = self
            .all
            .iter()
            .filter(|it| it.status.container_id.is_some());
        let each = started.map(async |container| {
            let recent = LogParams {
                since_seconds: age.as_secs().saturating_add(1).try_into().ok(),
                ..LogParams::default()
            };
            (container, self.log(container, recent).await)
        });
        stream::iter(each).buffered(CONCURRENCY).collect().await
    }

    async fn log(&self, container: &Container, selection: LogParams) -> Result<Lines, Error> {
        let params = LogParams {
            container: Some(container.status.name.clone()),
            timestamps: true,
            tail_lines: Some(MAX_LINES),
            ..selection
        };
        let pods = Api::<Pod>::namespaced(self.client.clone(), &container.namespace);
        let read = async {
            let mut bytes = Vec::new();
            let mut log = pin!(pods.log_stream(&container.pod, &params).await?);
            let read = log.read_to_end(&mut bytes).await;
            read.map(|_| bytes).map_err(kube::Error::ReadEvents)
        };
        Ok(lines(&String::from_utf8_lossy(
            &answer_within(TIMEOUT, read).await?,
        )))
    }

    /// Returns the messages that began after a fault, by machine.
    pub(super) async fn errors(
        &self,
        age_of_fault: Duration,
    ) -> BTreeMap<MachineName, Vec<LoggedError>> {
        let logs = self.logs(age_of_fault + BEFORE_FAULT).await;
        let now = Timestamp::now();
        let mut by_machine: BTreeMap<MachineName, Vec<LoggedError>> = BTreeMap::new();
        for (container, lines) in logs {
            let source = format!(
                "{}/{}/{}",
                container.namespace, container.pod, container.status.name
            );
            let lines = lines.iter().flatten().map(|(time, line)| {
                let age = now.duration_since(*time).try_into().unwrap_or_default();
                (age, source.as_str(), line.as_str())
            });
            let errors = by_machine.entry(container.machine.clone()).or_default();
            errors.extend(new_messages(lines, age_of_fault));
        }
        by_machine
    }

    /// Describes the containers that keep crashing.
    pub(super) async fn crashes(&self) -> Vec<Crash> {
        let mut crashes = Vec::new();
        for container in &self.all {
            let Container { pod, status, .. } = container;
            let Some(exit) = recent_crash(status, Timestamp::now()) else {
                continue;
            };
            let crashed = LogParams {
                previous: status
                    .state
                    .as_ref()
                    .is_none_or(|it| it.terminated.is_none()),
                ..LogParams::default()
            };
            let log = self.log(container, crashed).await.unwrap_or_default();
            let last = log[log.len().saturating_sub(CRASH_LINES)..].iter();
            let last = last.map(|(_, line)| format!("\n{line}"));
            let name = &status.name;
            let headline = format!(
                "{name} in pod {pod} exited with {} after {} restarts:",
                exit.exit_code, status.restart_count
            );
            crashes.push(Crash {
                machine: container.machine.clone(),
                name: name.clone(),
                pod: Some(pod.clone()),
                started: exit.started_at.as_ref().map(|time| from_api(time.0)),
                since: (exit.finished_at.as_ref()).map_or_else(Timestamp::now, |it| from_api(it.0)),
                restarts: status.restart_count.try_into().ok(),
                message: headline + &String::from_iter(last),
            });
        }
        crashes
    }
}

/// Returns the last exit of a container that failed and has not recovered.
fn recent_crash(status: &ContainerStatus, now: Timestamp) -> Option<&ContainerStateTerminated> {
    let state = status.state.as_ref()?;
    if let Some(running) = &state.running {
        // A crash-looping container runs briefly between crashes. A single restart is no loop.
        let started = from_api(running.started_at.as_ref()?.0);
        if status.restart_count < 2 || started + RECOVERED < now {
            return None;
        }
    }
    let earlier = status
        .last_state
        .as_ref()
        .and_then(|it| it.terminated.as_ref());
    let exit = state.terminated.as_ref().or(earlier)?;
    // kubelet reports the reason `Unknown` for the containers that a power cut has ended.
    let is_failure = exit.exit_code != 0 && exit.reason.as_deref() != Some("Unknown");
    (is_failure && status.restart_count > 0).then_some(exit)
}

/// Parses a log that has timestamps.
fn lines(log: &str) -> Lines {
    let each = log.lines().filter_map(|line| {
        let (time, text) = line.split_once(' ')?;
        Some((time.parse().ok()?, text.to_owned()))
    });
    each.collect()
}
