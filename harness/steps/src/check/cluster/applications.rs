//! Whether the applications have kept their ready pods.
//!
//! An application must keep the highest number of ready pods that it has reached since the first step.
//! Scaling down lowers that number, and so does each pod that an active fault has hit.

mod faults;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::event::Pod;
use quorate_model::history::{History, OwnerChange};
use quorate_model::{Judgement, Moment, Obstacle, Topology};

use self::faults::PodFaults;

/// How many applications a message names.
const MOST_APPLICATIONS: usize = 3;

/// Judges all applications.
pub(super) fn judge(topology: &Topology, history: &History) -> Judgement {
    let faults = PodFaults::new(topology, history);
    let mut all = Vec::from_iter(applications(history, &faults).map(|it| it.judge()));
    all.retain(|it| *it != Judgement::True);
    all.sort_by_key(|it| matches!(it, Judgement::Unknown(_)));
    Judgement::all(all.into_iter().take(MOST_APPLICATIONS))
}

/// The applications that have lost a pod and are starting none, each with the number of its pods that
/// are ready or excused. Only the API can tell whether they want more.
pub(super) fn may_lack_pods<'a>(
    topology: &Topology,
    history: &'a History,
) -> BTreeMap<&'a str, usize> {
    let faults = PodFaults::new(topology, history);
    applications(history, &faults)
        .filter(|it| it.has_shrunk() && it.unready().next().is_none())
        .map(|it| (it.owner, it.ready() + it.excused()))
        .collect()
}

/// Replays what has happened to each application.
fn applications<'a: 'f, 'f>(
    history: &'a History,
    faults: &'f PodFaults<'f>,
) -> impl Iterator<Item = Application<'a, 'f>> {
    let first_step = history.clock.first_step().unwrap_or(Moment::NEVER);
    let mut milestones = vec![(first_step, Milestone::FirstStep)];
    let all_faults = history.injected().map(|it| it.begun.just_before());
    milestones.extend(all_faults.map(|at| (at, Milestone::BeforeFault)));
    milestones.extend(faults.starts().map(|at| (at, Milestone::Fault)));
    milestones.sort_by(|(one, _), (other, _)| one.total_cmp(other));

    history.owners.iter().map(move |(owner, changes)| {
        let mut application = Application::new(owner, faults);
        let mut milestones = milestones.iter().copied().peekable();
        for (at, change) in changes {
            while let Some(milestone) = milestones.next_if(|(time, _)| time < at) {
                application.reach(milestone);
            }
            match change {
                OwnerChange::Replicas(replicas) => application.scale(*replicas),
                OwnerChange::Pod(pod) => application.update(*at, pod),
            }
        }
        milestones.for_each(|it| application.reach(it));
        application
    })
}

/// Something that changes what all applications need.
#[derive(Debug, Clone, Copy)]
enum Milestone {
    FirstStep,
    /// The last moment before any fault. Pods that an earlier fault has kept from counting count now.
    BeforeFault,
    /// The start of a fault that is still active.
    Fault,
}

/// The pods of one owner.
struct Application<'a, 'f> {
    owner: &'a str,
    kind: OwnerKind,
    faults: &'f PodFaults<'f>,
    /// Its pods that have not ended, by name.
    pods: BTreeMap<&'a str, TrackedPod<'a>>,
    /// How many pods it wants, if the history knows that.
    replicas: Option<usize>,
    pattern: ReadinessPattern,
    needs: Needs,
    /// How many pods it seems to want: the most that were ready, lowered each time one was deleted.
    /// During a fault it stays the same, because a new pod may be a replacement. It catches up before the next one.
    apparent_size: usize,
    /// How many of its pods the active faults have hit when they began.
    hit_at_start: usize,
}

/// How many ready pods an application needs. Excused pods are left out of each number.
#[derive(Default)]
struct Needs {
    /// The most that it has had, lowered each time it was scaled down.
    now: usize,
    /// The most that it has had.
    peak: usize,
}

impl Needs {
    fn lower_by_one(&mut self) {
        self.now = self.now.saturating_sub(1);
        self.peak = self.peak.saturating_sub(1);
    }
}

/// A pod of an application.
struct TrackedPod<'a> {
    /// As it was last reported.
    pod: &'a Pod,
    /// When it last became ready. At the first step, this is forgotten unless the pod is still ready.
    turned_ready: Option<Moment>,
    /// Whether an active fault has hit it. It then counts neither for nor against its application.
    is_excused: bool,
}

impl TrackedPod<'_> {
    fn ready_since(&self) -> Moment {
        self.turned_ready.unwrap_or(Moment::LONG_AGO)
    }
}

/// What decides how many pods an application wants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OwnerKind {
    /// A Deployment, a StatefulSet or a ReplicaSet.
    Replicated,
    DaemonSet,
    /// The pod has no owner, so nobody would replace it.
    Nobody,
    /// An operator. The API cannot tell how many it wants.
    Other,
}

impl OwnerKind {
    fn of(pod: &Pod) -> Self {
        let replicated = ["deployment/", "replicaset/", "statefulset/"];
        if replicated.iter().any(|it| pod.owner.starts_with(it)) {
            Self::Replicated
        } else if pod.owner.starts_with("pod/") {
            Self::Nobody
        } else if pod.pod.starts_with(&pod.owner) {
            // Only a DaemonSet has no kind before its name.
            Self::DaemonSet
        } else {
            Self::Other
        }
    }
}

/// Which pods of an application are ready when all is well.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ReadinessPattern {
    /// The steps have not begun.
    Unwatched,
    /// Its pods have never all been ready. A single pod does not count, because standbys may follow.
    Incomplete,
    /// All of them.
    All,
    /// Only this many, because the others were standbys at the first step.
    Only(usize),
}

impl<'a, 'f> Application<'a, 'f> {
    fn new(owner: &'a str, faults: &'f PodFaults<'f>) -> Self {
        Self {
            owner,
            kind: OwnerKind::Other,
            faults,
            pods: BTreeMap::new(),
            replicas: None,
            pattern: ReadinessPattern::Unwatched,
            needs: Needs::default(),
            apparent_size: 0,
            hit_at_start: 0,
        }
    }

    fn reach(&mut self, (at, milestone): (Moment, Milestone)) {
        match milestone {
            Milestone::FirstStep => self.begin_steps(at),
            Milestone::BeforeFault => self.raise_apparent_size(at),
            Milestone::Fault => self.begin_fault(at),
        }
        self.raise_needs(at);
    }

    fn begin_steps(&mut self, at: Moment) {
        for tracked in self.pods.values_mut().filter(|it| !it.pod.ready) {
            tracked.turned_ready = None;
        }
        let has_standby = self
            .live()
            .any(|it| it.pod.phase == "Running" && !it.pod.ready);
        self.pattern = match self.ready_at(at) {
            ready @ 1.. if has_standby => ReadinessPattern::Only(ready),
            _ => ReadinessPattern::Incomplete,
        };
    }

    fn begin_fault(&mut self, at: Moment) {
        // A pod that starts during the fault does not undo an earlier scaling.
        if self.has_unknown_size() {
            let size = self.needs.now.max(self.live().count());
            self.needs.peak = self.needs.peak.min(size);
        }
        let may_have_standbys = match self.pattern {
            ReadinessPattern::All => false,
            ReadinessPattern::Only(_) => true,
            ReadinessPattern::Unwatched | ReadinessPattern::Incomplete => self.pods.len() > 1,
        };
        for tracked in self.pods.values_mut() {
            if tracked.is_excused || !self.faults.was_hit_by(tracked.pod, at) {
                continue;
            }
            tracked.is_excused = true;
            self.hit_at_start += 1;
            // A standby has never been among the pods that it needs.
            if tracked.pod.ready || !may_have_standbys {
                self.needs.lower_by_one();
            }
        }
    }

    fn scale(&mut self, replicas: usize) {
        self.replicas = Some(replicas);
        self.needs.now = self.needs.now.min(self.most_needed());
    }

    fn update(&mut self, at: Moment, pod: &'a Pod) {
        self.kind = OwnerKind::of(pod);
        if self.rules_out_handover(at, pod) {
            self.raise_needs(at);
        }
        let before = self.pods.remove(pod.pod.as_str());
        let counted = |it: &TrackedPod<'_>| it.pod.is_live() && it.turned_ready.is_some();
        let has_failed = pod.phase == "Failed" && !pod.terminating;
        let is_deleted = !pod.is_live() && !has_failed && before.as_ref().is_some_and(counted);
        let has_finished = pod.phase == "Succeeded" && !pod.terminating;
        let may_be_intended = has_finished || !self.faults.any_at(at);
        if !pod.is_live() && self.kind == OwnerKind::Nobody {
            self.needs = Needs::default();
        } else if is_deleted && self.has_unknown_size() && may_be_intended {
            // Its operator may be scaling it down.
            self.apparent_size = self.apparent_size.min(self.live().count());
            self.needs.now = self.needs.now.min(self.apparent_size);
        }
        if pod.is_gone() || pod.has_ended() {
            return;
        }
        let before = before.filter(|it| it.pod.uid == pod.uid);
        let turns_ready = pod.ready && before.as_ref().is_none_or(|it| !it.pod.ready);
        let mut tracked = before.unwrap_or(TrackedPod {
            pod,
            turned_ready: None,
            is_excused: false,
        });
        tracked.pod = pod;
        if turns_ready {
            tracked.turned_ready = Some(at);
            tracked.is_excused |= self.faults.was_hit_by(pod, at);
        }
        self.pods.insert(&pod.pod, tracked);
        if turns_ready {
            self.raise_needs(at);
        }
    }

    /// Whether a ready pod that had no fault stops being ready. That is no handover, so all ready pods count.
    fn rules_out_handover(&self, at: Moment, pod: &Pod) -> bool {
        let before = self.pods.get(pod.pod.as_str()).filter(|it| it.pod.ready);
        self.pattern == ReadinessPattern::Incomplete
            && !(pod.ready && pod.is_live())
            && before.is_some_and(|it| !self.faults.had_fault_between(it.pod, it.ready_since(), at))
    }

    /// From now on, it needs the ready pods that it has at this time.
    fn raise_needs(&mut self, at: Moment) {
        if self.pattern == ReadinessPattern::Unwatched {
            return;
        }
        let ready = self.ready_at(at);
        self.needs.now = self.needs.now.max(ready.min(self.most_needed()));
        self.needs.peak = self.needs.peak.max(self.needs.now);
        if !self.faults.any_at(at) {
            self.raise_apparent_size(at);
        }
        let wanted = self.replicas.unwrap_or(self.live().count());
        if self.pattern == ReadinessPattern::Incomplete && ready >= wanted.max(2) {
            self.pattern = ReadinessPattern::All;
        }
    }

    fn raise_apparent_size(&mut self, at: Moment) {
        let size = self.ready_at(at) + self.still_hit();
        self.apparent_size = self.apparent_size.max(size);
    }

    /// More ready pods than this are only there for a while, as in a rollout or a handover.
    fn most_needed(&self) -> usize {
        let replicas = self.replicas.unwrap_or(usize::MAX);
        let wanted = replicas.saturating_sub(self.excused());
        match self.pattern {
            ReadinessPattern::Only(ready) => wanted.min(ready),
            _ => wanted,
        }
    }

    fn has_unknown_size(&self) -> bool {
        self.kind == OwnerKind::Other && self.replicas.is_none()
    }

    fn live(&self) -> impl Iterator<Item = &TrackedPod<'a>> {
        self.pods.values().filter(|it| it.pod.is_live())
    }

    fn excused(&self) -> usize {
        self.live().filter(|it| it.is_excused).count()
    }

    /// How many of the pods that the active faults have hit when they began still exist.
    fn still_hit(&self) -> usize {
        self.excused().min(self.hit_at_start)
    }

    /// Counts some of the pods that are not excused. A DaemonSet may have two on a node during a rollout,
    /// and they count as one.
    fn count(&self, is_meant: impl Fn(&TrackedPod<'_>) -> bool) -> usize {
        let pods = self.live().filter(|it| !it.is_excused && is_meant(it));
        match self.kind {
            OwnerKind::DaemonSet => BTreeSet::from_iter(pods.map(|it| &it.pod.node)).len(),
            _ => pods.count(),
        }
    }

    /// How many pods are ready at this time of the replay.
    fn ready_at(&self, at: Moment) -> usize {
        // An old leader or a replaced pod must not count beside its successor, unless `replicas` caps the sum.
        let is_capped = self.kind != OwnerKind::Other && self.pattern == ReadinessPattern::All;
        let may_be_stale =
            |it: &TrackedPod<'_>| self.faults.had_newer_fault(it.pod, it.ready_since(), at);
        self.count(|it| it.pod.ready && (is_capped || !may_be_stale(it)))
    }

    /// How many pods are ready now.
    fn ready(&self) -> usize {
        self.count(|it| self.faults.is_ready(it.pod))
    }

    /// Whether it has fewer ready pods than this. One that has moved to a node with a fault is not missing.
    fn lacks(&self, needed: usize) -> bool {
        let moved = self.excused().saturating_sub(self.hit_at_start);
        self.ready() + moved < needed
    }

    /// The pods that are not ready, although no fault has hit them. A DaemonSet needs only one on each node,
    /// so its pods count once they have a node.
    fn unready(&self) -> impl Iterator<Item = &TrackedPod<'a>> {
        let is_covered = |pod: &Pod| match self.kind {
            OwnerKind::DaemonSet => {
                let mut neighbours = self.live().filter(|it| it.pod.node == pod.node);
                pod.node.is_none() || neighbours.any(|it| self.faults.is_ready(it.pod))
            }
            _ => self.faults.is_ready(pod),
        };
        self.live()
            .filter(move |it| !is_covered(it.pod) && !self.faults.is_hit_now(it.pod))
    }

    /// Whether a pod has failed or was lost during a fault, although the API cannot tell how many it wants.
    fn is_below_apparent_size(&self) -> bool {
        let size = self.apparent_size.saturating_sub(self.still_hit());
        self.has_unknown_size() && self.lacks(size.min(self.needs.now))
    }

    /// Whether it has fewer ready pods than it once had and still wants.
    fn has_shrunk(&self) -> bool {
        let Needs { now, peak, .. } = self.needs;
        self.lacks(now.max(peak.min(self.most_needed())))
    }

    fn judge(&self) -> Judgement {
        let owner = self.owner;
        let describe = |TrackedPod { pod, .. }: &TrackedPod<'_>| {
            let node = pod.node.as_deref().unwrap_or("no node");
            format!("{} on {node} is not ready", pod.pod)
        };
        let is_loss = |it: &TrackedPod<'_>| {
            self.lacks(self.needs.now)
                || it.turned_ready.is_some() && self.pattern == ReadinessPattern::All
        };
        match self.unready().min_by_key(|it| it.turned_ready.is_none()) {
            Some(it) if is_loss(it) => {
                Judgement::False(format!("{owner} has lost a ready pod: {}", describe(it)))
            }
            Some(it) if self.has_shrunk() => Judgement::unknown(
                Obstacle::Cluster,
                format!("{owner} was scaled up again, but {}", describe(it)),
            ),
            _ if self.is_below_apparent_size() => {
                Judgement::False(format!("{owner} has lost a pod, and has not replaced it"))
            }
            _ => Judgement::True,
        }
    }
}
