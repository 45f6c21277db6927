//! Brings a cluster that somebody else built back to what it was before a run.
//!
//! This needs nothing but the directory of the run. It goes on after each error, so a sick machine
//! never keeps another one from getting its power back.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use futures::FutureExt;
use futures::future::join_all;
use jiff::Timestamp;
use kube::Client;
use quorate_model::history::log;
use quorate_model::problem::Error;
use quorate_model::record::{EVENTS, Recorder};
use quorate_model::{Attachment, Cluster, Login, MachineName, State};
use quorate_providers::machine::existing::ExistingMachines;
use quorate_providers::machine::vagrant;
use quorate_remote::access::Access;
use quorate_remote::fleet::Fleet;
use quorate_steps::fault::{FaultContext, RevertedFaults};
use quorate_syntax::Rendering;
use quorate_syntax::cluster_file;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::TIMEOUT;
use super::lock::Lock;
use crate::attach::api;
use crate::state::{Entry, OwnedObjects, RunDirectory, active_faults, undeleted_writes};
use crate::workload::clear::{ClearScope, clear_until_done};
use crate::workload::{foreign, owned};

/// The time limit for logging in to a machine that should have been running all along.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);
/// Only removes empty directories.
const CLEANUP: &str = "rmdir /etc/kubernetes/quorate-stopped /run/quorate 2> /dev/null || true";

/// What became of all that a run left, in sentences.
#[derive(Debug, Default)]
pub(in crate::cluster) struct RestorationNotes {
    /// What was done, and what is left to the user.
    pub(in crate::cluster) notes: Vec<String>,
    /// What another attempt may still remove.
    pub(in crate::cluster) remains: Vec<String>,
}

impl RestorationNotes {
    fn add(&mut self, ended: RevertedFaults) {
        self.notes
            .extend(ended.reverted.iter().map(|it| format!("reverted {it}")));
        self.notes.extend(
            ended
                .gone
                .iter()
                .map(|it| format!("nothing to do for {it}")),
        );
        self.remains.extend(ended.failed);
    }
}

/// The cluster of a run that has ended.
pub(in crate::cluster) struct Restoration<'a> {
    directory: &'a RunDirectory,
    ledger: Vec<Entry>,
    cluster: Cluster,
    attachment: Attachment,
    fleet: Fleet,
    access: Access,
    /// Nothing cancels it.
    cancel: CancellationToken,
}

impl<'a> Restoration<'a> {
    /// Finds the cluster that `file` described when the run began. None if it no longer exists.
    pub(in crate::cluster) fn open(
        directory: &'a RunDirectory,
        file: &Path,
    ) -> Result<Option<Self>, Error> {
        let copy = directory.cluster_file();
        let text = std::fs::read_to_string(&copy).map_err(|error| {
            format!(
                "cannot read {}: {error}. Copy the cluster file of that run there",
                copy.display()
            )
        })?;
        let cluster = cluster_file::load(file, &text)
            .map_err(|problems| problems.render(Rendering::Plain))?;
        let ledger = directory.ledger()?;
        let attachment = cluster.attachment().filter(|it| !is_gone(it, &ledger));
        let Some(attachment) = attachment.cloned() else {
            return Ok(None);
        };
        directory.restore_sockets()?;
        let fleet = Fleet::new(
            ExistingMachines::new(&attachment, cluster.network)?,
            &cluster,
            directory.path(),
            directory.sockets(),
            Recorder::unwritten(),
        );
        Ok(Some(Self {
            access: Access::new(directory.credentials(), cluster.api_port),
            cancel: CancellationToken::new(),
            directory,
            ledger,
            cluster,
            attachment,
            fleet,
        }))
    }

    /// Releases the lock. If that fails, the lock expires.
    pub(in crate::cluster) async fn unlock(self) {
        self.lock().await.release().await;
        self.fleet.close().await;
    }

    /// Reverts the faults, and removes what the run created. Fails if another run has the cluster.
    pub(in crate::cluster) async fn run(self) -> Result<RestorationNotes, Error> {
        let lock = self.lock().await;
        let restored = match lock.reacquire().await {
            Ok(()) => lock.renew_during(self.restore().boxed_local()).await,
            Err(held) => Err(held),
        };
        if restored.as_ref().is_ok_and(|it| it.remains.is_empty()) {
            self.unlock().await;
        } else {
            self.fleet.close().await;
        }
        Ok(restored?)
    }

    /// The lock on the machines that answer now.
    async fn lock(&self) -> Lock {
        Lock::of(self.directory.run(), &self.fleet, &self.cancel).await
    }

    async fn restore(&self) -> RestorationNotes {
        let mut restored = self.revert_faults().await;
        match self.remove_workload().await {
            Ok(kept) => restored.notes.extend(kept),
            Err(error) => restored.remains.push(format!("the workload: {error}")),
        }
        if let Err(error) = self.remove_namespaces().await {
            restored
                .remains
                .push(format!("Quorate's namespaces: {error}"));
        }
        restored.notes.extend(undeleted_writes(&self.ledger));
        let machines = self.cluster.machines.keys();
        let tidied = join_all(machines.map(|it| self.clean_up_machine(it))).await;
        restored.notes.extend(tidied.into_iter().flatten());
        restored
    }

    async fn revert_faults(&self) -> RestorationNotes {
        let faults = active_faults(&self.ledger);
        let context = FaultContext {
            fleet: &self.fleet,
            access: &self.access,
            recorder: &Recorder::unwritten(),
            cancel: &self.cancel,
            step: None,
            active: &self.directory.fault_tracker(faults.clone()),
            layout: self.cluster.layout,
            exports: BTreeMap::new(),
        };
        let machines = self.cluster.machines.keys();
        let hit = machines.filter(|machine| faults.iter().any(|(it, _)| it == *machine));
        let mut restored = RestorationNotes::default();
        for ended in join_all(hit.map(|it| self.power_on(&context, it))).await {
            restored.add(ended);
        }
        restored.add(
            context
                .end_all(|_, fault| !fault.stops_machine_or_service())
                .await,
        );
        restored
    }

    /// Starts a machine and its services again, so that the other faults can be reverted.
    async fn power_on(&self, context: &FaultContext<'_>, machine: &MachineName) -> RevertedFaults {
        // It may still be booting or shutting down. If it stays silent, its faults will say so.
        if self.is_running(machine).await {
            _ = self.fleet.connect_to(machine, TIMEOUT, &self.cancel).await;
        }
        context
            .end_all(|it, fault| it == machine && fault.stops_machine_or_service())
            .await
    }

    async fn is_running(&self, machine: &MachineName) -> bool {
        let observed = self.fleet.state(machine, &self.cancel).await;
        observed.is_ok_and(|it| it.state == State::Running)
    }

    /// Deletes Quorate's own namespaces, including everything in them.
    async fn remove_namespaces(&self) -> Result<(), Error> {
        let obstacle = RefCell::new("Kubernetes has not deleted them yet".to_owned());
        let cleared = clear_until_done(self.client().await?, ClearScope::Namespace, |it| {
            _ = obstacle.replace(it);
        });
        timeout(TIMEOUT, cleared).await.map_err(|_| obstacle.take())?
    }

    /// Returns a sentence for each object that has to stay.
    async fn remove_workload(&self) -> Result<Vec<String>, Error> {
        let client = self.client().await?;
        let ended = self.end_of_run()?;
        let ended = foreign::cluster_time(&client, ended).await.unwrap_or(ended);
        let owned = OwnedObjects::in_ledger(&self.ledger);
        let obstacle = RefCell::new(String::new());
        let removed = owned::remove(&client, &owned, Some(ended), |it| {
            _ = obstacle.replace(it);
        });
        Ok(timeout(owned::LIMIT, removed)
            .await
            .map_err(|_| obstacle.take())?)
    }

    /// The time of the last event. If the log is damaged, the time of its file has to do.
    fn end_of_run(&self) -> Result<Timestamp, Error> {
        let path = self.directory.path().join(EVENTS);
        match log::read(&path).ok().and_then(|mut log| log.events.pop()) {
            Some(last) => Ok(last.wall),
            None => Ok(path.metadata()?.modified()?.try_into()?),
        }
    }

    async fn client(&self) -> Result<Client, Error> {
        // The user's kubeconfig may have a newer certificate by now, or be that of another cluster.
        let users = self.attachment.kubeconfig.clone();
        let users = users.filter(|it| self.access.has_same_authority(it));
        let kubeconfig = users.unwrap_or_else(|| self.access.identity());
        let server = api(&self.cluster, &self.attachment).await?;
        self.access.use_kubeconfig(&kubeconfig, &server)?;
        Ok(self.access.through_balancer().await?)
    }

    /// Removes Quorate's directories from a machine, or says how to do that.
    async fn clean_up_machine(&self, machine: &MachineName) -> Option<String> {
        if self.is_running(machine).await
            && let Ok(ssh) = self
                .fleet
                .connect_to(machine, LOGIN_TIMEOUT, &self.cancel)
                .await
            && ssh.script(CLEANUP, &[]).output().await.is_ok()
        {
            return None;
        }
        Some(format!(
            "{machine} does not answer, so it keeps the lock until that expires. To remove the \
             file, run `sudo rm /var/lib/quorate.lock` there"
        ))
    }
}

/// Whether the user has removed all machines with Vagrant, and perhaps created new ones.
fn is_gone(attachment: &Attachment, ledger: &[Entry]) -> bool {
    let created = vagrant::created(&attachment.vagrant);
    attachment.handles.values().all(|handle| {
        let Login::Vagrant(machine) = &handle.login else {
            return false;
        };
        match created.get(machine) {
            Some((_, id)) => !ledger.iter().any(
                |it| matches!(it, Entry::Locked { vagrant_ids, .. } if vagrant_ids.contains(id)),
            ),
            None => vagrant::is_destroyed(&attachment.vagrant, machine),
        }
    })
}
