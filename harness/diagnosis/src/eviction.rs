//! Explains a drain that a PodDisruptionBudget blocks.

use quorate_model::Owner;

use crate::case::Case;
use crate::observed::{node_of, settings};
use crate::text::{application, list};
use crate::{Finding, FindingKind, blockers};

/// A drain evicts all pods except those of DaemonSets, so a budget protects any other that remains.
pub(crate) fn refused(case: &Case<'_>, owner: &Owner) -> Option<Finding> {
    let history = case.history;
    let node = &history.injected_faults().last()?.machine;
    let mut pods = history.pods.current().values();
    let pod = pods.find(|pod| {
        pod.owner == *owner && owner.kind.has_replicas() && pod.is_live() && node_of(pod) == node
    })?;
    let blocked = format!(
        "blocks the eviction of pod {} of {}",
        pod.pod,
        application(owner)
    );
    let snapshot = &history.latest_snapshot;
    let names = settings(history, owner).map_or(&[][..], |pod| &pod.budgets);
    let finding = |cause: String| Finding::new(FindingKind::DisruptionBudget, cause);
    let name = match names {
        [] if snapshot.budgets.is_empty() => {
            return Some(finding(format!("a PodDisruptionBudget {blocked}")));
        }
        [] => return None,
        [name] => name,
        _ => {
            let cause = format!("having the PodDisruptionBudgets {} {blocked}", list(names));
            return Some(finding(cause).fix(
                "keep one budget per pod, because the API refuses to evict a pod with several",
            ));
        }
    };
    let cause = format!("the PodDisruptionBudget {name} {blocked}");
    let Some(budget) = snapshot.budgets.get(name) else {
        return Some(finding(cause));
    };
    let counts = format!(
        "it requires {} of {} pods",
        budget.required, budget.expected
    );
    if budget.required >= budget.expected {
        let fix = match budget.is_managed {
            true => "let the budget's operator move the pod, or raise its number of instances",
            false => "relax the budget to `maxUnavailable: 1`",
        };
        return Some(finding(format!("{cause}: {counts}")).fix(fix));
    }
    // The budget allows a disruption, but another pod has already used it up.
    Some(match blockers::of_start(history, owner) {
        Some(blocker) => Finding {
            fix: blocker.fix,
            ..finding(format!("{cause}: {counts}, and {}", blocker.reason))
        },
        None => finding(format!("{cause}: {counts}, and no more are ready")),
    })
}
