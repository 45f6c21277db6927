//! What the faults that act through the API have in common.

use std::time::Duration;

use futures::future::select_ok;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::{ListParams, Preconditions};
use kube::{Api, Client, ResourceExt};
use quorate_model::{Obstacle, Role, Unknown};
use quorate_observers::probe::{NoAnswer, within};
use tokio::time::Instant;

use super::error::{FaultError, Result};
use super::tools::FaultTools;

/// The annotation with the uid of the static pod that a pod in the API stands for.
pub(super) const MIRROR_OF: &str = "kubernetes.io/config.mirror";
/// How long pods may take to leave. Their grace period is a part of that.
pub(super) const EVICTION_TIMEOUT: Duration = Duration::from_secs(300);
/// The pause before the API is asked again.
pub(super) const PAUSE: Duration = Duration::from_secs(1);
/// How long the API may be away, for example because another fault has just ended.
const RETRY_TIMEOUT: Duration = Duration::from_secs(40);
/// The time limit of a request.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

impl FaultTools<'_> {
    /// Repeats a request until an API server answers it, or until it is clear that none will.
    pub(super) async fn ask<T>(
        &self,
        what: &str,
        request: impl AsyncFn(Client) -> kube::Result<T>,
    ) -> Result<T> {
        let deadline = Instant::now() + self.fleet.timeout(RETRY_TIMEOUT);
        loop {
            let answer = async {
                let client = match self.answering.take() {
                    Some(client) => client,
                    None => self.client().await?,
                };
                let limit = self.fleet.timeout(ANSWER_TIMEOUT);
                let answer = within(limit, "answer", request(client.clone())).await;
                answer.inspect(|_| self.answering.set(Some(client)))
            };
            match self.unless_cancelled(answer).await? {
                Ok(answer) => return Ok(answer),
                Err(error) if Instant::now() >= deadline => {
                    return Err(FaultError::Other(format!("cannot {what}: {error}")));
                }
                Err(_) => tokio::time::sleep(PAUSE).await,
            }
        }
    }

    /// The same for a function of `locate` that lists pods.
    pub(super) async fn list_pods<T>(
        &self,
        list: impl AsyncFn(&Client) -> Result<T, Unknown>,
    ) -> Result<T> {
        let request = async |client| match list(&client).await {
            Err(unknown) if unknown.obstacle == Obstacle::Cluster => {
                Err(kube::Error::Service(unknown.reason.into()))
            }
            answer => Ok(answer),
        };
        let answer = self
            .ask("list the pods", request)
            .await
            .map_err(FaultError::refused)?;
        answer.map_err(|unknown| FaultError::Refused(unknown.reason))
    }

    async fn unless_cancelled<T>(&self, work: impl Future<Output = T>) -> Result<T> {
        let done = self.cancel.run_until_cancelled(work).await;
        done.ok_or_else(|| FaultError::Other("the run was interrupted".to_owned()))
    }

    /// A client for the API server that answers first. Another fault may affect any of them, and
    /// `quorate clean` may have no balancer.
    pub async fn client(&self) -> Result<Client, NoAnswer> {
        let balanced = self.access.through_balancer().await;
        let mut clients = vec![balanced.map_err(|error| NoAnswer::own(&error))?];
        for master in self.fleet.machines().filter(|it| it.role == Role::Master) {
            clients.extend(self.access.directly(master.ip).await.ok());
        }
        let working = clients.into_iter().map(|client| {
            Box::pin(async move {
                let nodes: Api<Node> = Api::all(client.clone());
                nodes.list_metadata(&ListParams::default().limit(1)).await?;
                Ok::<_, kube::Error>(client)
            })
        });
        let first = within(
            self.fleet.timeout(ANSWER_TIMEOUT),
            "answer",
            select_ok(working),
        )
        .await;
        first.map(|(client, _)| client)
    }

    /// These pods as they are now, without those that are gone. A new pod may have an old name.
    pub(super) async fn remaining(&self, pods: &[Pod]) -> Result<Vec<Pod>> {
        let look = async |client: Client| {
            let mut remaining = Vec::new();
            for pod in pods {
                let now = pods_in_namespace_of(pod, &client)
                    .get_opt(&pod.name_any())
                    .await?;
                remaining.extend(now.filter(|now| now.uid() == pod.uid()));
            }
            Ok(remaining)
        };
        self.ask("look at the pods", look).await
    }
}

/// The pods in the namespace of this one.
pub(super) fn pods_in_namespace_of(pod: &Pod, client: &Client) -> Api<Pod> {
    Api::namespaced(client.clone(), &pod.namespace().unwrap_or_default())
}

/// Keeps a request from hitting a new pod with the same name.
pub(super) fn only(pod: &Pod) -> Preconditions {
    Preconditions {
        uid: pod.uid(),
        resource_version: None,
    }
}

/// Whether the pod has ended for good. It stays in the API until somebody deletes it.
pub(super) fn has_ended(pod: &Pod) -> bool {
    let phase = pod.status.as_ref().and_then(|it| it.phase.as_deref());
    matches!(phase, Some("Succeeded" | "Failed"))
}

/// Whether kubelet runs the pod from a file, so that the API has only a copy.
pub(super) fn is_static(pod: &Pod) -> bool {
    pod.annotations().contains_key(MIRROR_OF)
}

/// The names of pods for messages: `shop/db-1, shop/db-2`.
pub(super) fn names<'a>(pods: impl IntoIterator<Item = &'a Pod>) -> String {
    let name = |pod: &Pod| format!("{}/{}", pod.namespace().unwrap_or_default(), pod.name_any());
    pods.into_iter().map(name).collect::<Vec<_>>().join(", ")
}
