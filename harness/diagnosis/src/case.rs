//! The input to a diagnosis: one failure, the run's history, and the state before the fault.
//!
//! The rules in `confirmed`, `platform` and `workloads` query a [`Case`] for facts such as which
//! machines were down and which objects the failed check refers to.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_model::NodeName;
use quorate_model::event::Etcd;
use quorate_model::history::{FaultRecord, History};
use quorate_model::snapshot::{MachineSnapshot, Snapshot};
use quorate_model::{ClientId, Moment, Subject, Symptom, SymptomKind};

use crate::observed;
use crate::predict::{Prediction, predict};

/// Requests that ended up to this long before the failure count as recent.
const RECENT: Duration = Duration::from_secs(10);

pub(crate) struct Case<'a> {
    pub(crate) history: &'a History,
    /// The time at which the failure was detected.
    pub(crate) at: Moment,
    /// The start of the oldest active fault, or of the latest fault if none is active.
    pub(crate) fault_began: Moment,
    /// The state of the cluster at `fault_began`.
    pub(crate) before: Snapshot,
    /// The `quorate check` predictions for `before`.
    pub(crate) predictions: Vec<Prediction>,
    /// A structured description of what the failed check or invariant observed.
    symptom: Option<&'a Symptom>,
    /// The names of the objects that the symptom refers to.
    names: BTreeSet<String>,
    /// The Services on the paths of the clients whose requests failed.
    pub(crate) needed_services: BTreeSet<String>,
}

impl<'a> Case<'a> {
    pub(crate) fn new(history: &'a History, symptom: Option<&'a Symptom>, at: Moment) -> Self {
        let earlier = || history.injected_faults().filter(|fault| fault.begun <= at);
        let active = earlier().find(|fault| fault.period().contains(&at));
        let fault_began = active
            .or_else(|| earlier().last())
            .map_or(at, |fault| fault.begun);
        let before = state_at(history, fault_began);
        Self {
            history,
            at,
            fault_began,
            predictions: predict(&before).findings,
            before,
            symptom,
            names: symptom.map(Symptom::names).unwrap_or_default(),
            needed_services: BTreeSet::new(),
        }
    }

    /// Whether an outage of the platform or of an application could explain the failure.
    pub(crate) fn is_about_availability(&self) -> bool {
        use SymptomKind::{
            CommandFailed, ContainerCrashed, DataInconsistent, DataLost, EvictionRefused,
            NotDisrupted, Unobservable,
        };
        self.symptom_is(&[Unobservable])
            || !self.symptom_is(&[
                NotDisrupted,
                DataLost,
                DataInconsistent,
                ContainerCrashed,
                CommandFailed,
                EvictionRefused,
            ])
    }

    /// Whether failed API requests could explain the failure.
    pub(crate) fn needs_api(&self) -> bool {
        use SymptomKind::{
            ApiUnavailable, ClusterNotWorking, LossUnnoticed, NodeNotReady, Unobservable,
        };
        !self.has_symptom()
            || self.symptom_is(&[
                ApiUnavailable,
                ClusterNotWorking,
                LossUnnoticed,
                NodeNotReady,
                Unobservable,
            ])
    }

    /// Whether a check or invariant failed. If none did, every broken component is relevant.
    pub(crate) fn has_symptom(&self) -> bool {
        self.symptom.is_some()
    }

    /// Whether the symptom has any of the given kinds.
    pub(crate) fn symptom_is(&self, kinds: &[SymptomKind]) -> bool {
        self.symptom
            .is_some_and(|symptom| kinds.iter().any(|kind| symptom.kinds.contains(kind)))
    }

    pub(crate) fn subjects(&self) -> impl Iterator<Item = &'a Subject> {
        self.symptom
            .into_iter()
            .flat_map(|symptom| &symptom.subjects)
    }

    /// Whether the symptom refers to the last segment of `name`, for example `web` in
    /// `deployment/shop/web`. Always true if there is no symptom.
    pub(crate) fn symptom_mentions(&self, name: &str) -> bool {
        let name = name.rsplit('/').next().unwrap_or(name);
        !self.has_symptom() || self.names.contains(name)
    }

    /// Returns the clients whose requests failed.
    pub(crate) fn clients(&self) -> impl Iterator<Item = &'a ClientId> {
        self.symptom.into_iter().flat_map(Symptom::clients)
    }

    /// Whether the symptom refers to `client`. A check on writes names all writers of an application
    /// at once.
    pub(crate) fn has_failed(&self, client: &ClientId) -> bool {
        self.clients().any(|failed| match (failed, client) {
            (ClientId::Writer(failed, None), ClientId::Writer(application, _)) => {
                failed == application
            }
            _ => failed == client,
        })
    }

    /// Whether the symptom refers to the named Service, or to a client that needs it.
    pub(crate) fn involves_service(&self, name: &str) -> bool {
        self.symptom_mentions(name) || self.needed_services.contains(name)
    }

    pub(crate) fn is_lost(&self, machine: &str) -> bool {
        observed::is_lost(self.history, machine, self.at)
    }

    pub(crate) fn has_booted(&self, machine: &str) -> bool {
        self.history.booted_at.contains_key(machine)
    }

    pub(crate) fn active_faults(&self, machine: &str) -> impl Iterator<Item = &FaultRecord> {
        let faults = self.history.machine_level_faults(machine);
        faults.filter(move |fault| fault.period().contains(&self.at))
    }

    pub(crate) fn has_fault(&self, machine: &str) -> bool {
        self.active_faults(machine).next().is_some()
    }

    /// Whether the API reported the node as Ready when the failure was detected.
    pub(crate) fn is_ready(&self, node: &str) -> bool {
        observed::is_ready(self.history, node, self.at)
    }

    /// Returns the machines that have no active fault.
    pub(crate) fn survivors(&self) -> impl Iterator<Item = (&'a String, &'a MachineSnapshot)> {
        self.history
            .latest_snapshot
            .machines
            .iter()
            .filter(|(name, _)| !self.has_fault(name))
    }

    /// Returns the machine with the given address or hostname.
    pub(crate) fn machine_at(&self, host: &str) -> Option<&str> {
        let mut machines = self.before.addresses.iter();
        let found =
            machines.find(|(name, address)| *address == host || NodeName(host).resembles(name));
        found.map(|(name, _)| name.as_str())
    }

    /// Whether every etcd member is unhealthy or follows a leader that is down.
    pub(crate) fn is_etcd_down(&self) -> bool {
        let members = self.history.etcd.statuses();
        // A member keeps reporting a dead leader until the election timeout expires.
        let has_lost_leader = |member: &Etcd| {
            let leader = member
                .leader
                .as_ref()
                .and_then(|id| self.history.etcd.machines_by_id().get(id));
            leader.is_some_and(|leader| {
                self.is_lost(leader) && !members.get(leader).is_some_and(|leader| leader.healthy)
            })
        };
        !members.is_empty()
            && members
                .values()
                .all(|member| !member.healthy || has_lost_leader(member))
    }

    /// Whether the failure involves the API, and a recent request failed while an API server was
    /// ready. That combination points to the load balancer.
    pub(crate) fn is_api_path_broken(&self) -> bool {
        let mut requests = self.history.clients.api_reads().iter();
        let failed = requests
            .rfind(|request| !request.ok && (self.at - RECENT..=self.at).contains(&request.done));
        let mut servers = self.history.api_server_readiness.values();
        self.needs_api()
            && failed.is_some_and(|failed| {
                servers.any(|server| server.ready && server.unchanged_since < failed.sent)
            })
    }

    /// Whether Quorate's API requests pass through the machine. A load balancer on a node may serve
    /// only local clients.
    pub(crate) fn is_on_api_path(&self, name: &str) -> bool {
        match self.history.holds_virtual_ip.get(name) {
            Some(holds_virtual_ip) => **holds_virtual_ip,
            None => {
                !self.history.nodes.contains_key(name)
                    || self
                        .before
                        .api_host()
                        .and_then(|host| self.machine_at(host))
                        == Some(name)
            }
        }
    }
}

/// Reconstructs the cluster state at `at`. Machine state comes from the snapshot before the first
/// fault, pods from the history, and other objects from the latest snapshot that includes them.
fn state_at(history: &History, at: Moment) -> Snapshot {
    let first: &Snapshot = &history.first_snapshot;
    let latest: &Snapshot = &history.latest_snapshot;
    if first.machines.is_empty() && first.pods.is_empty() {
        return latest.clone();
    }
    let objects = if latest.services.is_empty() {
        first
    } else {
        latest
    };
    Snapshot {
        pods: observed::with_settings(history, history.pods.live_at(at)),
        api: objects.api.clone(),
        addresses: objects.addresses.clone(),
        services: objects.services.clone(),
        webhooks: objects.webhooks.clone(),
        kube_proxy_server: objects.kube_proxy_server.clone(),
        ..first.clone()
    }
}
