//! Whether the applications have kept their ready pods.
//!
//! The number of replicas does not say how many pods should be ready: in some applications, only the
//! leader is. So a pod gets a slot when it becomes ready. From then on, that slot must have a ready
//! pod, unless an active fault has hit it.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ops::Range;

use quorate_model::event::Pod;
use quorate_model::history::{History, Liveness, OwnerChange};
use quorate_model::{Judgement, Machine, Moment, Obstacle};

/// How many applications a message names.
const MOST_APPLICATIONS: usize = 3;
/// For how many seconds an old leader may stay ready beside the new one. By default, a readiness
/// probe must fail three times, 10 s apart.
const HANDOVER: f64 = 40.0;

/// Judges all applications. `survivors` are the nodes that have no fault.
pub(super) fn judge(survivors: &[&Machine], history: &History) -> Judgement {
    let mut all = Vec::from_iter(applications(survivors, history).map(|it| it.judge()));
    all.retain(|it| *it != Judgement::True);
    all.sort_by_key(|it| matches!(it, Judgement::Unknown(_)));
    Judgement::all(all.into_iter().take(MOST_APPLICATIONS))
}

/// The applications that have lost a pod and are starting none, each with the number of its pods that
/// are ready or excused. Only the API can tell whether they want more.
pub(super) fn may_lack_pods<'a>(
    survivors: &[&Machine],
    history: &'a History,
) -> BTreeMap<&'a str, usize> {
    applications(survivors, history)
        .filter(|it| it.loss().is_some() || it.lacks_former_size())
        .filter(|it| it.unready_pod().is_none())
        .map(|it| (it.owner, it.slots.len() - it.losses().count()))
        .collect()
}

fn applications<'a, 's>(
    survivors: &'s [&Machine],
    history: &'a History,
) -> impl Iterator<Item = Application<'a, 's>>
where
    'a: 's,
{
    history.owners.iter().map(move |(owner, changes)| {
        let mut application = Application {
            owner,
            steps: StepEffects { survivors, history },
            pods: BTreeMap::new(),
            slots: Vec::new(),
            replicas: None,
            grown_at: changes.first().map_or(Moment::START, |(at, _)| *at),
            former_size: 0,
            must_regrow: false,
            unwanted: 0,
        };
        for (at, change) in changes {
            application.apply(*at, change);
        }
        application
    })
}

/// The pods of one owner.
struct Application<'a, 's> {
    owner: &'a str,
    steps: StepEffects<'s>,
    /// Its live pods by name, each with the time since which it has been running.
    pods: BTreeMap<&'a str, (&'a Pod, Moment)>,
    slots: Vec<Slot<'a>>,
    /// How many pods it wants, if that is known.
    replicas: Option<usize>,
    /// When it was created or last scaled up.
    grown_at: Moment,
    /// How many slots it had before it was scaled down.
    former_size: usize,
    /// Whether it must get back to that size.
    must_regrow: bool,
    /// How many pods scaling down has yet to remove.
    unwanted: usize,
}

/// A place in an application that has had a ready pod.
struct Slot<'a> {
    /// That pod, as it was last reported.
    pod: &'a Pod,
    filled_at: Moment,
    unready_since: Option<Moment>,
    /// When the pod ended or disappeared.
    gone_since: Option<Moment>,
    /// Until then, the slot may turn out to be only the overlap of a handover.
    tentative_until: Option<Moment>,
}

impl<'a> Application<'a, '_> {
    fn apply(&mut self, at: Moment, change: &'a OwnerChange) {
        match change {
            OwnerChange::Replicas(replicas) => self.scale(at, *replicas),
            OwnerChange::Pod(pod) => self.update(at, pod),
        }
        while self.surplus() > 0
            && let Some(unwanted) = self.vacancy(|it| !it.pod.is_live())
        {
            self.slots.remove(unwanted);
        }
    }

    /// By how many slots it is larger than it wants to be, as during a rollout.
    fn surplus(&self) -> usize {
        let replicas = self.replicas.unwrap_or(usize::MAX);
        self.slots.len().saturating_sub(replicas)
    }

    fn scale(&mut self, at: Moment, replicas: usize) {
        let was_regrowing = self.lacks_former_size();
        let before = self.replicas.replace(replicas).unwrap_or(replicas);
        self.must_regrow = replicas > before || was_regrowing;
        if replicas > before {
            self.grown_at = at;
            self.unwanted = 0;
        } else if replicas < before {
            let firm = self.slots.iter().filter(|it| it.tentative_until < Some(at));
            self.former_size = self.former_size.max(firm.count().min(before));
            self.unwanted = self.pods.len().saturating_sub(replicas);
        }
    }

    fn update(&mut self, at: Moment, pod: &'a Pod) {
        let before = self.pods.remove(pod.pod.as_str());
        let mut running_since = before.map_or(Moment::NEVER, |(_, since)| since);
        if pod.phase == "Running" {
            running_since = running_since.min(at);
        }
        if pod.is_live() {
            self.pods.insert(&pod.pod, (pod, running_since));
        } else if before.is_some() && self.unwanted > 0 {
            self.unwanted -= 1;
            // If scaling removes the leader, a standby must take over.
            if self.slots.len() > 1 {
                self.slots.retain(|it| it.pod.pod != pod.pod);
            }
        }

        let is_ready = pod.ready && pod.is_live();
        // Until it is ready, a new pod with the same name neither ends an excuse nor brings one.
        let has_healthy_node = || pod.node.is_some() && !self.steps.was_hit_before(pod, at);
        let own = self.slots.iter().position(|it| {
            it.pod.pod == pod.pod
                && (it.pod.uid == pod.uid
                    || is_ready
                    || has_healthy_node() && !self.steps.is_excused(it))
        });
        let Some(own) = own else {
            if is_ready {
                self.give_slot(at, pod, running_since);
            }
            return;
        };
        let slot = &mut self.slots[own];
        let was_ready = slot.unready_since.is_none();
        slot.pod = pod;
        slot.unready_since = (!is_ready).then(|| slot.unready_since.unwrap_or(at));
        slot.gone_since = (pod.is_gone() || pod.has_ended()).then(|| slot.gone_since.unwrap_or(at));
        if was_ready && !is_ready {
            self.vacate(at, own);
        }
    }

    /// A pod replaces one that was removed. It replaces one that is merely not ready if it was already
    /// running by then, or if that was the only ready pod. Otherwise, it gets an additional slot.
    fn give_slot(&mut self, at: Moment, pod: &'a Pod, running_since: Moment) {
        let replaced = self.vacancy(|it| !it.pod.is_live()).or_else(|| {
            self.vacancy(|it| Some(running_since) < it.unready_since || self.slots.len() == 1)
        });
        let tentative_until = match replaced {
            Some(replaced) => {
                self.slots.remove(replaced);
                None
            }
            None => self.end_of_handover(at, running_since),
        };
        self.slots.push(Slot {
            pod,
            filled_at: at,
            unready_since: None,
            gone_since: None,
            tentative_until,
        });
    }

    /// Until when an additional ready pod may be taking over from another one, unless the application has grown.
    fn end_of_handover(&self, at: Moment, running_since: Moment) -> Option<Moment> {
        let began = self.steps.began();
        let mut leaders = self.slots.iter().map(|it| it.filled_at);
        let was_standby =
            leaders.any(|since| self.steps.next_action(since.max(running_since)) < at);
        let is_first_pod = self.slots.is_empty() && self.grown_at > began;
        let has_grown = at < began || is_first_pod || self.grown_at > began.max(at - HANDOVER);
        match (was_standby, has_grown) {
            (true, false) => Some(at + HANDOVER),
            (false, true) => None,
            _ => Some(self.steps.next_action(at).min(at + HANDOVER)),
        }
    }

    /// The pod of a slot has stopped being ready. The slot stays, unless that completes a handover.
    fn vacate(&mut self, at: Moment, index: usize) {
        // A pod cannot hand back to a leader that has a fault.
        let is_needed = self.slots[..index]
            .iter()
            .any(|it| self.steps.was_hit_before(it.pod, at));
        let slot = &mut self.slots[index];
        let was_tentative = slot.tentative_until.take() > Some(at) && !is_needed;
        let pod = slot.pod;
        let is_successor = |it: &&mut Slot<'_>| {
            it.tentative_until.is_some_and(|until| {
                at < until || self.steps.has_delayed_reports(pod, it.filled_at..at)
            })
        };
        if at < self.steps.began() || was_tentative {
            self.slots.remove(index);
        } else if let Some(successor) = self.slots.iter_mut().find(is_successor) {
            successor.tentative_until = None;
            self.slots.remove(index);
        }
    }

    /// The index of a slot that has no ready pod. Those without an excuse come first.
    fn vacancy(&self, fits: impl Fn(&Slot<'_>) -> bool) -> Option<usize> {
        let all = self.slots.iter().enumerate();
        let vacant = all.filter(|(_, it)| it.unready_since.is_some() && fits(it));
        let (index, _) = vacant.min_by_key(|(_, it)| self.steps.is_excused(it))?;
        Some(index)
    }

    /// The slots that have neither a ready pod nor an excuse.
    fn losses(&self) -> impl Iterator<Item = &Slot<'a>> {
        let vacant = self.slots.iter().filter(|it| !self.is_ready(it.pod));
        vacant.filter(|it| !self.steps.is_excused(it))
    }

    /// One of them, unless a rollout has already added pods in their place.
    fn loss(&self) -> Option<&Slot<'a>> {
        self.losses()
            .nth(self.surplus().saturating_sub(self.unwanted))
    }

    fn is_ready(&self, pod: &Pod) -> bool {
        let is_dead = |node| self.steps.history.liveness(node, pod.started) == Liveness::Dead;
        pod.ready && pod.is_live() && !pod.node.as_deref().is_some_and(is_dead)
    }

    /// A live pod that is not ready, although no fault has hit it.
    fn unready_pod(&self) -> Option<&'a Pod> {
        let mut pods = self.pods.values().map(|(pod, _)| *pod);
        pods.find(|it| !self.is_ready(it) && !self.steps.is_hit(it))
    }

    /// Whether it was scaled down and up again, and its new pods have not been ready yet.
    fn lacks_former_size(&self) -> bool {
        self.must_regrow && self.slots.len() < self.former_size.min(self.replicas.unwrap_or(0))
    }

    /// Whether its last ready pod has gone during a fault. The API cannot tell how many pods an
    /// operator wants, so only this shows that one is missing.
    fn has_vanished(&self) -> bool {
        let is_lost_during_fault = |it: &Slot<'_>| {
            let fault = self.steps.faulty_since(it.pod);
            let now = self.steps.history.pod_named(&it.pod.pod);
            let is_adopted = now.is_some_and(|it| it.owner != self.owner);
            it.filled_at < fault
                && it.unready_since > Some(fault)
                && !is_adopted
                && !has_known_size(it.pod)
        };
        self.replicas.is_none()
            && !self.pods.values().any(|(it, _)| self.is_ready(it))
            && self.losses().any(is_lost_during_fault)
    }

    fn judge(&self) -> Judgement {
        let owner = self.owner;
        let loss = self.loss();
        let culprit = loss.map(|it| it.pod).filter(|it| it.is_live());
        let culprit = culprit.or(self.unready_pod()).map(|it| {
            let node = it.node.as_deref().unwrap_or("no node");
            format!("{} on {node} is not ready", it.pod)
        });
        match (loss, culprit) {
            (Some(_), Some(culprit)) => {
                Judgement::False(format!("{owner} has lost a ready pod: {culprit}"))
            }
            (Some(_), None) if self.has_vanished() => {
                Judgement::False(format!("{owner} has no ready pod left"))
            }
            (None, Some(culprit)) if self.lacks_former_size() => Judgement::unknown(
                Obstacle::Cluster,
                format!("{owner} was scaled up again, but {culprit}"),
            ),
            _ => Judgement::True,
        }
    }
}

/// Whether the API can tell how many pods the owner of this one wants.
fn has_known_size(pod: &Pod) -> bool {
    // Only a DaemonSet has no kind before its name.
    let kinds = ["deployment/", "replicaset/", "statefulset/"];
    pod.pod.starts_with(&pod.owner) || kinds.iter().any(|it| pod.owner.starts_with(it))
}

/// When the steps have acted, and which pods their faults have hit.
struct StepEffects<'s> {
    survivors: &'s [&'s Machine],
    history: &'s History,
}

impl StepEffects<'_> {
    fn began(&self) -> Moment {
        self.history.clock.first_step().unwrap_or(Moment::NEVER)
    }

    /// The first time after this one at which a fault began or ended, or a command began.
    fn next_action(&self, after: Moment) -> Moment {
        let history = self.history;
        let faults = history.injected().flat_map(|it| [Some(it.begun), it.over]);
        faults
            .flatten()
            .chain(history.injection.as_ref().map(|it| it.begun))
            .chain(history.procedure_starts.iter().copied())
            .filter(|at| *at > after)
            .fold(Moment::NEVER, Moment::min)
    }

    /// Whether an active fault has hit a pod, alone or with its machine.
    fn is_hit(&self, pod: &Pod) -> bool {
        pod.node.as_deref().is_some_and(|node| {
            let mut faults = self.history.active_faults(node);
            self.survivors.iter().all(|it| it.name.as_str() != node)
                || faults.any(|it| {
                    it.pods.get(&pod.pod) == Some(&pod.uid)
                        && !it.has_thawed(self.history.last_full_start(pod))
                })
        })
    }

    fn was_hit_before(&self, pod: &Pod, at: Moment) -> bool {
        self.is_hit(pod) && self.faulty_since(pod) <= at
    }

    /// A fault does not excuse a pod that had gone before it.
    fn is_excused(&self, slot: &Slot<'_>) -> bool {
        self.was_hit_before(slot.pod, slot.gone_since.unwrap_or(Moment::NEVER))
    }

    /// When the active faults of a pod or its node began. If there are none, all others count,
    /// because they may have cut it off.
    fn faulty_since(&self, pod: &Pod) -> Moment {
        let active = self.history.injected().filter(|it| it.over.is_none());
        let own = active.clone().find(|it| it.acts_on(pod));
        let first = own.into_iter().chain(active).next().map(|it| it.begun);
        let new = self.history.new_fault().map(|it| it.begun);
        first.or(new).unwrap_or(Moment::NEVER)
    }

    /// Whether a fault may have kept the status of a pod from changing for all of this time.
    fn has_delayed_reports(&self, pod: &Pod, time: Range<Moment>) -> bool {
        self.history
            .injected()
            .filter(|it| it.acts_on(pod))
            .any(|it| it.period().contains(&time.start) && time.end < it.period().end + HANDOVER)
    }
}
