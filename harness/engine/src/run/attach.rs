//! Uses a cluster that somebody else built, and leaves it as it was.
//!
//! The ledger of the run always has the active faults, so `quorate clean` can revert them even if
//! the run was killed.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;
use tokio_util::sync::CancellationToken;

use super::lock::Lock;
use super::reuse;
use super::store::{EVENTS, Entry, Folder, owned_objects};
use super::testbed::Testbed;
use super::workload::owned;
use crate::access::Access;
use crate::attach::{api, credentials};
use crate::engine::failure::{Result, broken, end, stopped, within};
use crate::event::Phase;
use crate::fault::Verb;
use crate::fault::active::Active;
use crate::fault::{Ended, FaultContext};
use crate::machine::attached::Attached;
use crate::machine::power::State;
use crate::machine::{Fleet, vagrant};
use crate::model::{Attachment, Login, Machine, MachineName, Topology};
use crate::problem::Error;
use crate::record::Recorder;
use crate::scenario::{self, Rendering};

/// The time limit for connecting to the cluster, and for deleting what the observers created in it.
const LIMIT: Duration = Duration::from_secs(120);

/// Connects to all machines, and locks them for the run in `folder`.
pub(super) async fn lock(
    folder: &Folder,
    fleet: &Fleet,
    attachment: &Attachment,
    cancel: &CancellationToken,
) -> Result<Lock> {
    fleet
        .connect(cancel)
        .await
        .map_err(|error| stopped(&error, cancel))?;
    let lock = Lock::of(folder.run(), fleet, cancel).await;
    folder
        .enter(&Entry::Locked {
            file: attachment.file.clone(),
        })
        .map_err(broken)?;
    lock.take().await.map_err(broken)?;
    Ok(lock)
}

/// Releases the lock of a run that has changed nothing else. If that fails, the lock expires.
pub(super) async fn unlock(folder: &Folder, file: &Path) {
    match reopen(folder, file) {
        Ok(Some((fleet, _))) => {
            Lock::of(folder.run(), &fleet, &CancellationToken::new())
                .await
                .release()
                .await;
            fleet.close().await;
        }
        Ok(None) => {}
        Err(error) => tracing::debug!(%error, "the lock was not released"),
    }
}

/// The active faults of a run, which are always in its ledger too.
pub(super) fn active(folder: Folder, faults: Vec<(MachineName, Verb)>) -> Active {
    Active::saved(faults, move |faults| {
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
        let topology = &testbed.scenario.topology;
        if let Some(Machine { name, .. }) = topology.sole_api() {
            testbed.recorder.notice(format!(
                "all requests go to {name}, because the cluster file has its address as `api`"
            ));
        }
        credentials(&testbed.fleet, &testbed.access, topology, attachment)
            .await
            .map_err(broken)?;
        let client = testbed.access.through_balancer().await.map_err(broken)?;
        // A killed run may have left its objects.
        reuse::clear_until_done(client, reuse::Clear::Namespace, |error| {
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

/// Whether the user has removed the machines with Vagrant.
fn is_gone(attachment: &Attachment) -> bool {
    let folder = &attachment.vagrant;
    let is_gone = |login: &Login| matches!(login, Login::Vagrant(machine) if vagrant::is_destroyed(folder, machine));
    attachment
        .handles
        .values()
        .all(|handle| is_gone(&handle.login))
}

/// The machines of a cluster file, for cleaning up after the run in `folder`. None if they no
/// longer exist.
fn reopen(folder: &Folder, file: &Path) -> Result<Option<(Fleet, Topology)>, Error> {
    let topology =
        scenario::load_cluster(file).map_err(|problems| problems.render(Rendering::Plain))?;
    let Some(attachment) = topology
        .attachment()
        .filter(|attachment| !is_gone(attachment))
    else {
        return Ok(None);
    };
    let attached = Attached::new(attachment)?;
    let fleet = Fleet::attached(
        attached,
        &topology,
        folder.path(),
        folder.sockets(),
        Recorder::unwritten(),
    );
    // The host may have been rebooted since.
    std::fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(folder.sockets())?;
    Ok(Some((fleet, topology)))
}

/// Brings the cluster back to what it was before the run, and removes everything that the run
/// created there. Returns a sentence for each fault that the run left.
pub(super) async fn release(
    folder: &Folder,
    file: &Path,
    faults: Vec<(MachineName, Verb)>,
) -> Result<Vec<String>, Error> {
    let Some((fleet, topology)) = reopen(folder, file)? else {
        return Ok(Vec::new());
    };
    let restored = async {
        let cancel = CancellationToken::new();
        // Another run may have the cluster by now.
        let lock = Lock::of(folder.run(), &fleet, &cancel).await;
        lock.take_back().await?;
        connect_to_running(&fleet, &cancel).await?;
        let notes = lock
            .keep_during(restore(folder, &fleet, &topology, faults))
            .await??;
        // More machines may be running now.
        Lock::of(folder.run(), &fleet, &cancel)
            .await
            .release()
            .await;
        Ok(notes)
    };
    let restored = restored.await;
    fleet.close().await;
    restored
}

async fn connect_to_running(fleet: &Fleet, cancel: &CancellationToken) -> Result<(), Error> {
    let connections = fleet.machines().map(async |machine| {
        let runs = async || {
            fleet
                .state(&machine.name, cancel)
                .await
                .map(|observed| observed.state == State::Running)
        };
        if runs().await?
            && let Err(error) = fleet.connect_to(&machine.name, LIMIT, cancel).await
            // The killed run may have told it to shut down.
            && runs().await?
        {
            return Err(error.into());
        }
        Ok(())
    });
    futures::future::try_join_all(connections).await.map(drop)
}

/// Removes the workload of the scenario.
async fn remove_workload(folder: &Folder, access: &Access) -> Result<(), Error> {
    let objects = owned_objects(&folder.ledger()?);
    if objects.is_empty() {
        return Ok(());
    }
    // The run may have been killed long ago, and somebody may have used the same names since.
    let last_event = folder.path().join(EVENTS).metadata()?.modified()?;
    let ended = Timestamp::try_from(last_event + LIMIT)?;
    let client = access.through_balancer().await?;
    let obstacle = RefCell::new(String::new());
    let remove = owned::remove(&client, &objects, Some(ended), |it| {
        _ = obstacle.replace(it);
    });
    let removed = tokio::time::timeout(owned::LIMIT, remove).await;
    removed.map_err(|_| format!("cannot remove the workload: {}", obstacle.borrow()).into())
}

/// The part of [`release`] that needs the lock.
async fn restore(
    folder: &Folder,
    fleet: &Fleet,
    topology: &Topology,
    faults: Vec<(MachineName, Verb)>,
) -> Result<Vec<String>, Error> {
    let recorder = Recorder::unwritten();
    let cancel = CancellationToken::new();
    let access = Access::new(folder.credentials(), topology.api_port());
    let active = active(folder.clone(), faults);
    let layout = topology.layout;
    let context = FaultContext {
        fleet,
        access: &access,
        recorder: &recorder,
        cancel: &cancel,
        step: None,
        active: &active,
        layout,
        exports: BTreeMap::new(),
    };
    let Ended {
        reverted,
        gone,
        failed,
    } = context.end_all(|_| true).await;
    if !failed.is_empty() {
        return Err(failed.join("; ").into());
    }
    if let Some(attachment) = topology.attachment()
        && access.etcd("client.key").exists()
    {
        let clear = async {
            // The certificate may have been renewed since.
            let kubeconfig = attachment
                .kubeconfig
                .clone()
                .unwrap_or_else(|| access.kubeconfig());
            access.use_kubeconfig(&kubeconfig, &api(topology, attachment).await?)?;
            let client = access.through_balancer().await?;
            reuse::clear_until_done(client, reuse::Clear::Namespace, |error| {
                tracing::debug!(error);
            })
            .await
        };
        tokio::time::timeout(LIMIT, clear)
            .await
            .map_err(|_| "the API did not delete what the run created")??;
        remove_workload(folder, &access).await?;
    }
    // Only empty folders are removed.
    let script = "rmdir /etc/kubernetes/quorate-stopped /run/quorate 2> /dev/null || true";
    for Machine { name, .. } in fleet.machines() {
        // A machine can have been off before the run.
        if fleet.state(name, &cancel).await?.state == State::Running {
            fleet
                .connect_to(name, LIMIT, &cancel)
                .await?
                .script(script, &[])
                .run_async(&cancel)
                .await?;
        }
    }

    let reverted = reverted
        .into_iter()
        .map(|fault| format!("reverted {fault}"));
    Ok(reverted
        .chain(
            gone.into_iter()
                .map(|fault| format!("nothing to do for {fault}")),
        )
        .collect())
}
