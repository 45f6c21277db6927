//! The etcd members, their elections and the hashes of their data.

use std::collections::BTreeMap;

use super::Observation;
use crate::event::{Etcd, EtcdHash, Silence};
use crate::{MachineName, Moment};

/// The part of a [`History`](super::History) that describes etcd.
#[derive(Debug, Default, Clone)]
pub struct EtcdHistory {
    statuses: BTreeMap<MachineName, Observation<Etcd>>,
    machines_by_id: BTreeMap<String, MachineName>,
    size: Option<usize>,
    /// The latest Raft term of each member, by machine.
    terms: BTreeMap<MachineName, u64>,
    elections: Vec<Election>,
    hash: Option<Observation<EtcdHash>>,
}

/// An etcd leader election.
#[derive(Debug, Clone)]
pub struct Election {
    /// When a member first reported the new leader.
    pub at: Moment,
    /// The Raft term of the leader.
    pub term: u64,
    /// The member ID of the new leader, in hexadecimal.
    pub leader: String,
}

impl EtcdHistory {
    /// The latest status of each member, by machine.
    pub fn statuses(&self) -> &BTreeMap<MachineName, Observation<Etcd>> {
        &self.statuses
    }

    /// The machine of each member, by member ID.
    pub fn machines_by_id(&self) -> &BTreeMap<String, MachineName> {
        &self.machines_by_id
    }

    /// The length of the last known member list. Without a quorum, etcd returns no list.
    pub fn size(&self) -> Option<usize> {
        self.size
    }

    /// The leader elections, oldest first. The first entry predates the start of observation.
    pub fn elections(&self) -> &[Election] {
        &self.elections
    }

    /// The latest hashes of the members' data.
    pub fn hash(&self) -> Option<&Observation<EtcdHash>> {
        self.hash.as_ref()
    }

    pub(super) fn record_hash(&mut self, at: Moment, hash: &EtcdHash) {
        self.hash = Some(Observation::new(at, hash));
    }

    /// Records a member's status. That a member is unreachable is evidence only if its machine is
    /// known to be halted.
    pub(super) fn record_status(&mut self, at: Moment, status: &Etcd, is_halted: bool) {
        let machine = &status.machine;
        self.size = status.members.or(self.size);
        if let Some(id) = &status.member {
            self.machines_by_id.insert(id.clone(), machine.clone());
        }
        if let (Some(term), Some(leader)) = (status.term, &status.leader) {
            self.record_leader(at, machine, term, leader);
        }
        let is_evidence = status.silence != Some(Silence::Unreachable) || is_halted;
        let seen = Observation::after(self.statuses.get(machine), at, status, is_evidence);
        self.statuses.insert(machine.clone(), seen);
    }

    fn record_leader(&mut self, at: Moment, machine: &MachineName, term: u64, leader: &str) {
        let previous_term = self.terms.insert(machine.clone(), term);
        // A member's term decreases only if etcd was restored from a snapshot.
        let was_restored = previous_term.is_some_and(|previous| previous > term);
        let is_new = match self.elections.last() {
            None => true,
            Some(last) if was_restored => last.term != term,
            Some(last) => last.term < term,
        };
        if is_new {
            let leader = leader.to_owned();
            self.elections.push(Election { at, term, leader });
        }
    }
}
