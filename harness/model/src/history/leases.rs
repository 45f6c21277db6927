//! The holders of leader election Leases.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::event::Event;
use crate::{MachineName, Moment};

/// The part of a [`History`](super::History) that describes all Leases except those of nodes.
#[derive(Debug, Default, Clone)]
pub struct LeaseHistory {
    leaders: BTreeMap<String, MachineName>,
    /// Every value that `leaders` has had, with the time from which it applied, oldest first.
    leaders_since: Vec<(Timestamp, BTreeMap<String, MachineName>)>,
    /// When each component's Lease was seen to change hands, oldest first.
    elections: BTreeMap<String, Vec<Moment>>,
    /// The successive holders of every other Lease, with the time each was seen, oldest first.
    holders: BTreeMap<String, Vec<(Timestamp, Option<LeaseHolder>)>>,
}

/// The holder of a Lease.
#[derive(Debug, Clone)]
pub struct LeaseHolder {
    /// The `holderIdentity` of the Lease.
    pub identity: String,
    /// When this holder was first observed.
    pub since: Moment,
}

impl LeaseHistory {
    /// The machine that holds each control plane component's leader Lease, by component.
    pub fn leaders(&self) -> &BTreeMap<String, MachineName> {
        &self.leaders
    }

    /// Returns the value that [`leaders`](Self::leaders) had at time `at`.
    pub fn leaders_at(&self, at: Timestamp) -> BTreeMap<String, MachineName> {
        match self.leaders_since.iter().rfind(|(since, _)| *since <= at) {
            Some((_, leaders)) => leaders.clone(),
            None => BTreeMap::new(),
        }
    }

    /// Returns the times at which a component's Lease was seen to change hands, oldest first.
    pub fn elections(&self, component: &str) -> &[Moment] {
        self.elections.get(component).map_or_default(Vec::as_slice)
    }

    /// Returns the holder of `lease` at time `at`.
    pub fn holder(&self, lease: &str, at: Timestamp) -> Option<&LeaseHolder> {
        let holders = self.holders.get(lease)?;
        let (_, holder) = holders.iter().rfind(|(since, _)| *since <= at)?;
        holder.as_ref()
    }

    pub(super) fn record_leader(
        &mut self,
        event: &Event,
        component: &str,
        machine: Option<&MachineName>,
    ) {
        let elections = self.elections.entry(component.to_owned()).or_default();
        elections.push(event.at);
        match machine {
            Some(machine) => self.leaders.insert(component.to_owned(), machine.clone()),
            None => self.leaders.remove(component),
        };
        let before = self.leaders_since.last().map(|(_, leaders)| leaders);
        if before != Some(&self.leaders) {
            self.leaders_since.push((event.wall, self.leaders.clone()));
        }
    }

    pub(super) fn record_holder(&mut self, event: &Event, lease: &str, identity: Option<&str>) {
        let holder = identity.map(|identity| LeaseHolder {
            identity: identity.to_owned(),
            since: event.at,
        });
        let holders = self.holders.entry(lease.to_owned()).or_default();
        holders.push((event.wall, holder));
    }
}
