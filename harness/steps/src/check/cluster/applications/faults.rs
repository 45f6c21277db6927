//! Which pods the faults have hit, and when.

use quorate_model::event::Pod;
use quorate_model::history::{History, Liveness};
use quorate_model::{Machine, Moment, Topology};

use crate::check::cluster::{has_fault, survivors};

/// Says what faults have done to pods.
pub(super) struct PodFaults<'a> {
    topology: &'a Topology,
    history: &'a History,
    survivors: Vec<&'a Machine>,
}

impl<'a> PodFaults<'a> {
    pub(super) fn new(topology: &'a Topology, history: &'a History) -> Self {
        Self {
            topology,
            history,
            survivors: survivors(topology, history),
        }
    }

    /// When each active fault began, including one that is being injected.
    pub(super) fn starts(&self) -> impl Iterator<Item = Moment> {
        let active = self.history.injected().filter(|it| it.over.is_none());
        let new = self.history.injection.iter().filter(|it| it.adds_fault());
        active.map(|it| it.begun).chain(new.map(|it| it.begun))
    }

    /// Whether there was any fault at this time.
    pub(super) fn any_at(&self, at: Moment) -> bool {
        let mut verified = self.history.injected();
        verified.any(|it| it.period().contains(&at)) || self.starts().any(|it| it <= at)
    }

    /// Whether a pod is ready now. The API does not know at once that its machine has booted.
    pub(super) fn is_ready(&self, pod: &Pod) -> bool {
        let is_dead = |node| self.history.liveness(node, pod.started) == Liveness::Dead;
        pod.ready && !pod.node.as_deref().is_some_and(is_dead)
    }

    /// Whether an active fault has hit a pod, alone or with its machine. Until a fault in pods is
    /// verified, it may have hit any pod on its nodes.
    pub(super) fn is_hit_now(&self, pod: &Pod) -> bool {
        pod.node.as_deref().is_some_and(|node| {
            let mut faults = self.history.active_faults(node);
            self.survivors.iter().all(|it| it.name.as_str() != node)
                || self.history.injection_on(node).is_some()
                || faults.any(|it| {
                    it.pods.get(&pod.pod) == Some(&pod.uid)
                        && !it.has_thawed(self.history.last_full_start(pod))
                })
        })
    }

    /// Whether such a fault had begun by this time.
    pub(super) fn was_hit_by(&self, pod: &Pod, at: Moment) -> bool {
        let history = self.history;
        let mut active = history.injected().filter(|it| it.over.is_none());
        let own = active.find(|it| it.acts_on(pod)).map(|it| it.begun);
        let new = pod.node.as_deref().and_then(|it| history.injection_on(it));
        // If its node has no fault of its own, any other may have cut it off.
        let since = own.or(new.map(|it| it.begun)).or(self.starts().next());
        since.is_some_and(|since| since <= at) && self.is_hit_now(pod)
    }

    /// Whether a pod or its node got a fault between these times.
    pub(super) fn had_fault_between(&self, pod: &Pod, since: Moment, until: Moment) -> bool {
        let mut faults = self.history.injected().filter(|it| it.begun <= until);
        faults.any(|it| self.had_newer_fault(pod, since, it.begun))
    }

    /// Whether a pod or its node had a fault at the time `at` that began after `since`. It may be over now.
    pub(super) fn had_newer_fault(&self, pod: &Pod, since: Moment, at: Moment) -> bool {
        let mut nodes = self.topology.nodes();
        let node = nodes.find(|it| pod.node.as_deref() == Some(it.name.as_str()));
        self.history.injected().any(|fault| {
            fault.begun > since
                && fault.period().contains(&at)
                && (fault.pods.get(&pod.pod) == Some(&pod.uid)
                    || node.is_some_and(|it| has_fault(it, at, self.topology, self.history)))
        })
    }
}
