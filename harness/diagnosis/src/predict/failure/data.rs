//! Reports the data that is deleted with its pods, because it is on no persistent volume.

use quorate_model::OwnerKind;
use quorate_model::snapshot::{PodSnapshot, Sign, Storage};

use super::index::Workload;
use super::loss::Loss;
use crate::predict::prediction::Concern;
use crate::predict::{Prediction, Rule, Severity};
use crate::remedy;
use crate::role::Role;
use crate::text::application;

/// Returns the finding for a workload that loses all its pods, if they have the only copy of data.
/// `is_used` says whether the workload has a known caller or site.
pub(super) fn lost(loss: &Loss<'_>, workload: &Workload<'_>, is_used: bool) -> Option<Prediction> {
    let pod = workload.ready.first()?;
    if !pod.signs.contains(&Sign::KeepsNothing)
        || workload.owner.kind == OwnerKind::DaemonSet
        || !workload.ready.iter().all(|pod| loss.hits(pod))
        || has_copy_elsewhere(loss, pod)
    {
        return None;
    }
    let (severity, concern, outcome) = match loss.index.roles.of(pod) {
        Role::Store(Storage::Database) => {
            (Severity::Critical, Concern::DataLoss, "loses all its data")
        }
        Role::Store(Storage::Queue) if is_used => {
            (Severity::Warning, Concern::Service, "may lose its messages")
        }
        Role::Unknown if is_used && pod.signs.contains(&Sign::NamesDataDirectory) => {
            (Severity::Warning, Concern::Service, "may lose its data")
        }
        _ => return None,
    };
    let name = application(workload.owner);
    let finding = Prediction::new(
        severity,
        Rule::DataLoss,
        workload.subject(None),
        format!("{name} {outcome}"),
    )
    .when(loss.trigger(), &loss.domain.nodes)
    .concern(concern, Vec::new())
    .evidence(["it has no persistent volume, so a new pod starts empty"]);
    Some(finding.fix(remedy::add_volume(loss.places())))
}

/// Whether another workload's pod survives that shares a Service with `pod`, or that calls it and
/// serves the same protocol, as a replica does.
fn has_copy_elsewhere(loss: &Loss<'_>, pod: &PodSnapshot) -> bool {
    let index = loss.index;
    let protocol = |name: &str| index.services.get(name)?.store_protocol();
    pod.services.iter().any(|name| {
        let mut peers = index.endpoints.get(name.as_str()).into_iter().flatten();
        let calls = index.callers.get(name.as_str()).into_iter().flatten();
        let callers = calls.filter_map(|call| index.workloads.get(&call.workload));
        let is_replica = |other: &PodSnapshot| {
            !other.signs.contains(&Sign::NamedAsProxy)
                && !other.signs.contains(&Sign::Forwards)
                && other
                    .services
                    .iter()
                    .any(|it| protocol(it).is_some() && protocol(it) == protocol(name))
        };
        peers.any(|peer| !loss.hits(peer))
            || callers
                .flat_map(|it| &it.ready)
                .any(|other| !loss.hits(other) && is_replica(other))
    })
}
