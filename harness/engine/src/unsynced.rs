//! Records a gap if a power cut was too mild to show whether writes were synced to disk.

use std::collections::BTreeSet;

use quorate_model::gap::Gap;
use quorate_steps::check::invariant::Invariant;
use quorate_steps::fault;

use crate::Engine;

impl Engine<'_> {
    /// Records the gap for a `none-lost` invariant that held only because no data could be lost.
    pub(super) async fn note_unsynced_data(&self, invariant: &Invariant) {
        let Invariant::WritesNoneLost(traffic) = invariant else {
            return;
        };
        let application = traffic.application();
        if self.depends_on_synced_data(application) && self.backend.keeps_unsynced_data().await {
            self.recorder.gap(Gap::new(
                format!("unsynced-data:{}", application.unwrap_or("kubernetes")),
                format!("whether {} syncs its writes", application.unwrap_or("the API")),
                "a power cut of these machines keeps data that was never synced",
                "use virtual machines, or containers that Quorate builds on a host with loop devices",
            ));
        }
    }

    /// Any power cut may hit an application's data. The API's survives in the memory of a majority.
    fn depends_on_synced_data(&self, application: Option<&str>) -> bool {
        let history = self.monitor.history();
        let cuts: Vec<_> = history
            .injected_faults()
            .filter(|cut| fault::spec(&cut.action).cuts_power())
            .collect();
        if application.is_some() {
            return !cuts.is_empty();
        }
        let members: BTreeSet<_> = self
            .scenario
            .cluster
            .members()
            .map(|member| &member.name)
            .collect();
        cuts.iter().any(|latest| {
            let active = cuts
                .iter()
                .filter(|cut| cut.period().contains(&latest.period().start));
            let off: BTreeSet<_> = active.map(|cut| &cut.machine).collect();
            2 * off.intersection(&members).count() > members.len()
        })
    }
}
