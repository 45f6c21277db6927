//! Uses a cluster that somebody else built. `restoration` leaves it as it was.
//!
//! The ledger of the run always has the active faults, so `quorate clean` can revert them even if
//! the run was killed.

use std::fs::File;
use std::time::Duration;

use quorate_engine::failure::{Result, broken, end, stopped, within};
use quorate_engine::scenario::Scenario;
use quorate_model::event::Phase;
use quorate_model::problem::{Error, Problem};
use quorate_model::{Attachment, FaultAction, Machine, MachineName, State};
use quorate_observers::probe::NAMESPACE;
use quorate_providers::machine::vagrant;
use quorate_remote::fleet::Fleet;
use quorate_steps::fault::active::FaultTracker;
use tokio_util::sync::CancellationToken;

use super::lock::Lock;
use super::render::Workloads;
use super::reuse;
use super::store::{Entry, RunFolder};
use super::testbed::Testbed;
use super::workload::owned;
use crate::attach::credentials;

/// The time limit for connecting to the cluster, and for deleting what the observers created in it.
pub(super) const LIMIT: Duration = Duration::from_secs(120);

/// Fails if a machine is off, because logging in to it would only time out.
pub(super) async fn require_running(fleet: &Fleet, cancel: &CancellationToken) -> Result<()> {
    for Machine { name, .. } in fleet.machines() {
        let report = fleet.state(name, cancel).await;
        let state = report.map_err(|error| stopped(&error, cancel))?.state;
        if state != State::Running {
            let fix = "start it, or remove it from the cluster file";
            return Err(broken(Problem::new(format!("{name} is {state}"), fix)));
        }
    }
    Ok(())
}

/// Connects to all machines, and locks them for the run in `folder`.
pub(super) async fn lock(
    folder: &RunFolder,
    fleet: &Fleet,
    attachment: &Attachment,
    cancel: &CancellationToken,
) -> Result<Lock> {
    fleet
        .connect(cancel)
        .await
        .map_err(|error| stopped(&error, cancel))?;
    let lock = Lock::of(folder.run(), fleet, cancel).await;
    let copy = folder.cluster_file();
    std::fs::write(&copy, &attachment.text)
        .and_then(|()| File::open(&copy)?.sync_all())
        .map_err(broken)?;
    let created = vagrant::created(&attachment.vagrant).into_values();
    folder
        .enter(&Entry::Locked {
            vagrant_ids: created.map(|(_, id)| id).collect(),
            file: attachment.file.clone(),
        })
        .map_err(broken)?;
    lock.take().await.map_err(broken)?;
    Ok(lock)
}

/// The active faults of a run, which are always in its ledger too.
pub(super) fn active(folder: RunFolder, faults: Vec<(MachineName, FaultAction)>) -> FaultTracker {
    FaultTracker::saved(faults, move |faults| {
        folder
            .enter(&Entry::Faults {
                active: faults.to_vec(),
            })
            .map_err(|error| error.to_string())
    })
}

/// Reads the credentials of the cluster, and deletes what an earlier run left in it.
pub(super) async fn attach(testbed: &Testbed, attachment: &Attachment) -> Result<()> {
    let span = testbed
        .recorder
        .span(Phase::BringUp, "attach to the cluster");
    let work = async {
        if attachment.api.is_none() {
            testbed
                .recorder
                .notice("the cluster has no balancer: Quorate uses any master that answers");
        }
        let cluster = &testbed.scenario.cluster;
        if let Some(Machine { name, .. }) = cluster.sole_api() {
            testbed.recorder.notice(format!(
                "all requests go to {name}, because the cluster file has its address as `api`"
            ));
        }
        credentials(&testbed.fleet, &testbed.access, cluster, attachment)
            .await
            .map_err(broken)?;
        let client = testbed.access.through_balancer().await.map_err(broken)?;
        // A killed run may have left its objects.
        reuse::clear_until_done(client, reuse::ClearScope::Namespace, |error| {
            span.progress(error);
        })
        .await
        .map_err(broken)?;
        // From here on, there can be something to remove from the cluster.
        testbed
            .folder
            .enter(&Entry::Attached {
                file: attachment.file.clone(),
            })
            .map_err(broken)
    };
    end(&span, within(LIMIT, &span, &testbed.cancel, work).await)
}

/// What a run would create in the cluster, and where it would write. This runs Helm and Kustomize.
pub async fn changes(scenario: &Scenario) -> Result<Vec<String>, Error> {
    let workloads = Workloads::render(scenario, None, &CancellationToken::new()).await?;
    let mut changes = vec![format!(
        "the Namespace `{NAMESPACE}`, with Quorate's own objects"
    )];
    changes.extend(workloads.own.iter().flat_map(owned::describe));
    changes.extend(scenario.clients.iter().map(|it| it.destination("RUN")));
    Ok(changes)
}
