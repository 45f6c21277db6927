//! The nodes to which Kubernetes had attached each volume.

use std::collections::{BTreeMap, BTreeSet};

use crate::{MachineName, Moment};

/// The nodes that had a volume from a moment on.
pub type Holders = (Moment, BTreeSet<MachineName>);

/// The part of a [`History`](super::History) that describes attached volumes.
#[derive(Debug, Default, Clone)]
pub struct AttachmentHistory {
    by_volume: BTreeMap<String, Vec<Holders>>,
}

impl AttachmentHistory {
    /// Returns each change of the nodes that had `volume`, which is a name from a node's status.
    pub fn changes(&self, volume: &str) -> &[Holders] {
        self.by_volume.get(volume).map_or_default(Vec::as_slice)
    }

    /// Returns the last change up to `at`.
    pub fn at(&self, volume: &str, at: Moment) -> Option<&Holders> {
        self.changes(volume).iter().rfind(|(since, _)| *since <= at)
    }

    pub(super) fn record(&mut self, at: Moment, node: &MachineName, volumes: &BTreeSet<String>) {
        for volume in volumes {
            self.by_volume.entry(volume.clone()).or_default();
        }
        for (volume, changes) in &mut self.by_volume {
            let before = changes.last().map(|(_, nodes)| nodes);
            let is_attached = volumes.contains(volume);
            if before.is_some_and(|nodes| nodes.contains(node)) != is_attached {
                let toggled = BTreeSet::from([node.clone()]);
                changes.push((at, before.map_or(toggled.clone(), |nodes| nodes ^ &toggled)));
            }
        }
    }
}
