//! Follows the request path from lost pods to the sites and cluster services that need them.

use schemars::JsonSchema;
use serde::Serialize;

use super::index::{Dependent, Path};
use super::loss::Loss;
use crate::predict::{Component, Target};

/// The time in which a layer 2 address moves to another node, as measured with MetalLB.
const ADDRESS_MOVE_SECONDS: u64 = 6;
/// Smaller shares of requests are not reported.
const MIN_SHARE: f64 = 0.01;

/// How a failure affects a site or cluster service, from mildest to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Effect {
    /// Requests may fail until something outside Kubernetes reacts: the address moves if the node
    /// announced it, a load balancer drops the node, or an operator promotes a standby.
    Failover,
    /// A share of requests fails.
    Degraded,
    /// All requests fail.
    Down,
}

/// The effect of a failure on one site or cluster service.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Impact {
    /// The site or cluster service.
    pub target: Target,
    /// The kind of disruption.
    pub effect: Effect,
    /// The percentage of requests that fail, if neither clients nor proxies retry.
    pub failing_percent: u8,
    /// The expected duration. Null if it is unknown, or lasts until someone acts.
    pub seconds: Option<u64>,
}

/// The effect on one Service or path.
#[derive(Clone, Copy)]
pub(super) struct Disruption {
    pub(super) effect: Effect,
    share: f64,
    seconds: Option<u64>,
}

impl Disruption {
    /// Orders disruptions by effect, and then by duration.
    fn severity(&self) -> (Effect, u64) {
        (self.effect, self.seconds.unwrap_or(u64::MAX))
    }
}

/// Returns the impacts of a loss, in the order of the index's dependents.
pub(super) fn of(loss: &Loss<'_>) -> Vec<Impact> {
    let stopped = match loss.stopped {
        None => &[][..],
        Some(Component::ControllerManager | Component::Scheduler) => &[Target::PodCreation][..],
        Some(_) => &[Target::Api, Target::PodCreation][..],
    };
    let dependents = loss.index.dependents_of(loss.by_service.keys().copied());
    let others = dependents.filter(|dependent| !stopped.contains(&dependent.target));
    let mut impacts = Vec::from_iter(others.filter_map(|dependent| {
        let disruption = of_dependent(loss, dependent)?;
        Some(Impact {
            target: dependent.target.clone(),
            effect: disruption.effect,
            failing_percent: (100.0 * disruption.share).round() as u8,
            seconds: disruption.seconds,
        })
    }));
    impacts.extend(stopped.iter().map(|target| Impact {
        target: target.clone(),
        effect: Effect::Down,
        failing_percent: 100,
        seconds: None,
    }));
    impacts
}

/// Returns the disruption of the dependent's worst path.
pub(super) fn of_dependent(loss: &Loss<'_>, dependent: &Dependent) -> Option<Disruption> {
    let disruptions = dependent.paths.iter().filter_map(|it| of_path(loss, it));
    disruptions.max_by_key(Disruption::severity)
}

fn of_path(loss: &Loss<'_>, path: &Path) -> Option<Disruption> {
    let hops = path.hops.iter().filter_map(|hop| of_hop(loss, path, hop));
    let hops = Vec::from_iter(hops);
    let worst = hops.iter().copied().max_by_key(Disruption::severity)?;
    // A request succeeds only if every hop does.
    let alike = hops.iter().filter(|hop| hop.effect == worst.effect);
    let share = 1.0 - alike.map(|hop| 1.0 - hop.share).product::<f64>();
    Some(Disruption { share, ..worst })
}

/// Combines the Services of one hop, which share its requests evenly.
fn of_hop(loss: &Loss<'_>, path: &Path, services: &[String]) -> Option<Disruption> {
    let each = services.iter().filter_map(|it| of_service(loss, path, it));
    let each = Vec::from_iter(each);
    let mut worst = each.iter().copied().max_by_key(Disruption::severity)?;
    worst.share = each.iter().map(|it| it.share).sum::<f64>() / services.len() as f64;
    if worst.effect == Effect::Down && worst.share < 1.0 {
        worst.effect = Effect::Degraded;
    }
    Some(worst)
}

fn of_service(loss: &Loss<'_>, path: &Path, service: &str) -> Option<Disruption> {
    let index = loss.index;
    let lost = loss.by_service.get(service)?;
    let total = index.endpoints.get(service)?.len();
    let share = lost.len() as f64 / total as f64;
    // The Service may select only the primary among a workload's pods.
    let has_standby = || {
        let mut owners = lost.iter().flat_map(|pod| &pod.owner);
        owners.any(|owner| loss.by_owner[owner].len() < index.workloads[owner].ready.len())
    };
    let keeps_lost_pods = || {
        index
            .services
            .get(service)
            .is_some_and(|it| it.publishes_not_ready)
    };
    let (effect, share, seconds) = if lost.len() == total && has_standby() {
        (Effect::Failover, 1.0, None)
    } else if lost.len() == total {
        let phases = loss.recovery(lost);
        let seconds = phases.map(|phases| phases.iter().map(|(seconds, _)| seconds).sum());
        (Effect::Down, 1.0, seconds)
    } else if share < MIN_SHARE {
        return None;
    } else if path.local_front.as_deref() == Some(service) {
        (Effect::Failover, 1.0, Some(ADDRESS_MOVE_SECONDS))
    } else if keeps_lost_pods() {
        (Effect::Degraded, share, None)
    } else {
        (Effect::Degraded, share, loss.detection_seconds())
    };
    Some(Disruption {
        effect,
        share,
        seconds,
    })
}
