//! Predicts, from the pods' present places, whose data a fault could delete.

use std::cell::{Cell, RefCell};

use quorate_diagnosis::predict::lost_data;
use quorate_engine::failure::{Result, run_error};
use quorate_model::problem::Problem;
use quorate_model::snapshot::Snapshot;
use quorate_model::{MachineName, Owner};

use crate::artifacts::snapshot;
use crate::testbed::Testbed;

/// The cluster as it last was without a fault.
#[derive(Default)]
pub(super) struct VolatileData {
    latest: RefCell<Option<Snapshot>>,
    read_for_step: Cell<Option<usize>>,
}

impl VolatileData {
    /// Returns the user's workloads that lose their data if `on` fail, besides the machines that
    /// have a fault already.
    pub(super) async fn on(
        &self,
        testbed: &Testbed,
        step: usize,
        on: &[MachineName],
    ) -> Result<Vec<(Owner, String)>> {
        let mut faulted = Vec::from_iter(testbed.scenario.cluster.machines.keys().cloned());
        faulted.retain(|machine| testbed.monitor.history().has_active_machine_fault(machine));
        // During a fault, the API may be down or out of date.
        if faulted.is_empty() && self.read_for_step.replace(Some(step)) != Some(step) {
            let snapshot = Box::pin(snapshot::of_api(testbed)).await;
            if shows_data(&snapshot) {
                self.latest.replace(Some(snapshot));
            }
        }
        let (latest, history) = (self.latest.borrow(), testbed.monitor.history());
        let snapshot = latest.as_ref().unwrap_or(&history.first_snapshot);
        if !shows_data(snapshot) {
            return Err(run_error(Problem::new(
                "cannot list the pods and Services, so a fault could delete their data",
                "run `quorate check` to see why",
            )));
        }
        let mut lost = lost_data(snapshot, &[on, &faulted].concat());
        for owner in lost_data(snapshot, &faulted).keys() {
            lost.remove(owner);
        }
        // The run deletes its own workload anyway.
        let own = testbed.workloads.own.iter();
        for object in own.flat_map(|part| &part.manifest.objects) {
            let is_other = |it: &Owner| it.namespace != object.namespace || it.name != object.name;
            lost.retain(|owner, _| !object.has_pods() || is_other(owner));
        }
        Ok(Vec::from_iter(lost))
    }
}

/// A list that cannot be read is empty, and every cluster has the Service `kubernetes`.
fn shows_data(snapshot: &Snapshot) -> bool {
    let lacks_pods = snapshot.gaps.iter().any(|gap| gap.id == "list:pods");
    !lacks_pods && !snapshot.services.is_empty()
}
