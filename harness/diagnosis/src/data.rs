//! Explains lost writes: when they were acknowledged, and whether the pod came back with its data.

use std::time::Duration;

use quorate_model::event::{Pod, WritesAudit};
use quorate_model::history::{FaultRecord, History};
use quorate_model::text::whole_seconds;
use quorate_model::{Moment, Owner};

use crate::case::Case;
use crate::observed::{node_of, settings};
use crate::text::application;
use crate::{Finding, FindingKind};

/// A fault takes effect up to this long after it begins.
const MARGIN: Duration = Duration::from_secs(2);

/// The lost writes of an application, and the first fault that they preceded or met.
struct Losses<'a> {
    audit: &'a WritesAudit,
    first: Moment,
    last: Moment,
    fault: &'a FaultRecord,
}

impl<'a> Losses<'a> {
    fn of(history: &'a History, name: &str) -> Option<Self> {
        let audit: &WritesAudit = history.clients.audit(Some(name))?;
        let first = audit
            .losses
            .iter()
            .map(|loss| loss.start)
            .reduce(Moment::min)?;
        let last = audit
            .losses
            .iter()
            .map(|loss| loss.end)
            .reduce(Moment::max)?;
        let mut faults = history.injected_faults();
        let fault = faults
            .find(|fault| fault.period().end + MARGIN > last || fault.period().contains(&first))?;
        Some(Self {
            audit,
            first,
            last,
            fault,
        })
    }

    fn precede_fault(&self) -> bool {
        self.last < self.fault.confirmed + MARGIN
    }

    fn describe(&self) -> String {
        let fault = self.fault.action.describe(&self.fault.machine);
        let offset = |at: Moment| match at < self.fault.begun {
            true => format!("{} before", whole_seconds(self.fault.begun - at)),
            false => format!("{} after", whole_seconds(at - self.fault.begun)),
        };
        format!(
            "the lost writes were acknowledged from {} to {} the start of `{fault}`",
            offset(self.first),
            offset(self.last)
        )
    }
}

/// Says when the lost writes of each application were acknowledged.
pub(crate) fn timing(history: &History) -> impl Iterator<Item = String> {
    let losses = history
        .clients
        .applications()
        .filter_map(|name| Losses::of(history, name));
    losses.map(|losses| losses.describe())
}

/// Explains the lost writes of a workload that had one pod.
pub(crate) fn cause(case: &Case<'_>, owner: &Owner) -> Option<Finding> {
    let history = case.history;
    let settings = settings(history, owner)?;
    let mut applications = history.clients.applications();
    let name = applications.find(|name| {
        history
            .sites
            .service_of(name)
            .is_some_and(|service| settings.services.contains(service))
    });
    let losses = name.and_then(|name| Losses::of(history, name));
    let began = losses
        .as_ref()
        .map_or(case.fault_began, |losses| losses.fault.begun);
    let pods_at = |at| -> Vec<&Pod> {
        history
            .pods
            .live_at(at)
            .filter(|pod| pod.owner == *owner)
            .collect()
    };
    let [old] = pods_at(began)[..] else {
        return None;
    };
    let new = pods_at(history.now).into_iter().find(|pod| pod.ready);
    let is_deleted = history
        .pods
        .deleted()
        .any(|pod| pod.pod == old.pod && pod.uid == old.uid);
    let workload = application(owner);
    let node = node_of(old);
    let finding = match (&settings.host_path, new, &losses) {
        _ if is_deleted && settings.has_persistent_volume == Some(false) => {
            let cause = format!(
                "{workload} has no persistent volume, so its data was deleted with the pod {}",
                old.pod
            );
            Finding::new(FindingKind::NoVolume, cause)
                .fix("store the data on a PersistentVolumeClaim")
        }
        (Some(path), Some(new), _) if new.node != old.node => {
            let cause = format!(
                "{workload} moved to {}, but its data is in the `hostPath` {path} on {node}",
                node_of(new)
            );
            Finding::new(FindingKind::DataLeftBehind, cause).fix(
                "use a volume that can move between nodes, or a `local` volume, for which the pod waits",
            )
        }
        (_, Some(new), Some(losses))
            if new.started != old.started
                && losses.precede_fault()
                && losses.fault.machine == node =>
        {
            restarted(&workload, settings.has_persistent_volume?, losses)
        }
        _ => return None,
    };
    Some(finding.evidence(losses.map(|losses| losses.describe())))
}

fn restarted(workload: &str, has_volume: bool, losses: &Losses<'_>) -> Finding {
    if !has_volume {
        let cause = format!("{workload} has no persistent volume, and restarted without its data");
        return Finding::new(FindingKind::NoVolume, cause)
            .fix("store the data on a PersistentVolumeClaim");
    }
    let WritesAudit {
        lost, acknowledged, ..
    } = losses.audit;
    let cause = format!(
        "{workload} came back with its volume, but without its last {lost} of {acknowledged} writes"
    );
    Finding::new(FindingKind::WritesLost, cause)
        .fix("make the database sync each write to its volume before it acknowledges the write")
}
