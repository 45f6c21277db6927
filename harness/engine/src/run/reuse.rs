//! Reuses the cluster of an earlier run.
//!
//! Its machines keep running between the runs.

use std::time::Duration;

use k8s_openapi::api::core::v1::Namespace;
use kube::api::DeleteParams;
use kube::runtime::wait::{await_condition, conditions};
use kube::{Api, Client, ResourceExt};

use super::testbed::Testbed;
use super::{code, workload};
use crate::engine::failure::{Result, broken, end, within};
use crate::event::Phase;
use crate::probe::NAMESPACE;
use crate::problem::{Error, Problem};

/// The time limit for deleting what the previous run wrote.
const CLEAR: Duration = Duration::from_secs(60);
/// The pause before a failed request is repeated.
const PAUSE: Duration = Duration::from_millis(500);

/// Connects to the machines, and deletes what the previous run wrote.
pub(super) async fn reuse(testbed: &Testbed) -> Result<()> {
    let deadline = testbed.fleet.timeout(CLEAR);
    let span = testbed.recorder.span(Phase::BringUp, "reuse the cluster");
    let work = async {
        testbed
            .fleet
            .connect(&testbed.cancel)
            .await
            .map_err(broken)?;
        let client = testbed.access.through_balancer().await.map_err(broken)?;
        clear_until_done(client, |error| span.progress(error))
            .await
            .map_err(broken)
    };
    end(&span, within(deadline, &span, &testbed.cancel, work).await)?;
    workload::prepare_reuse(testbed).await
}

/// Deletes what a run wrote, and tries again until that works: requests fail while etcd elects a
/// new leader. Gives up only if the API rejects the credentials.
pub(super) async fn clear_until_done(client: Client, report: impl Fn(String)) -> Result<(), Error> {
    while let Err(error) = clear(client.clone()).await {
        if let Some(kube::Error::Api(status)) = error.downcast_ref()
            && (status.code == 401 || status.message.contains("system:anonymous"))
        {
            let fix = "check the expiry of its certificate, or set `kubeconfig` in the cluster file to that of an administrator";
            return Err(Problem::new(
                format!("the API rejects this kubeconfig: {}", status.message),
                fix,
            )
            .into());
        }
        report(format!(
            "cannot delete what the previous run wrote: {error}"
        ));
        tokio::time::sleep(PAUSE).await;
    }
    Ok(())
}

/// Deletes the namespaces of tests. Deletes the one that the observers write to as well, and waits
/// until that is gone.
async fn clear(client: Client) -> Result<(), Error> {
    code::clear(&client).await?;
    let namespaces: Api<Namespace> = Api::all(client);
    let Some(namespace) = namespaces.get_opt(NAMESPACE).await? else {
        return Ok(());
    };
    if namespace.metadata.deletion_timestamp.is_none() {
        namespaces
            .delete(NAMESPACE, &DeleteParams::default())
            .await?;
    }
    let uid = namespace.uid().unwrap_or_default();
    await_condition(namespaces, NAMESPACE, conditions::is_deleted(&uid)).await?;
    Ok(())
}
