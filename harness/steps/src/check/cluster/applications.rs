//! Whether the applications have kept their ready pods.
//!
//! Their ready pods are counted whenever the scenario is about to act. An application must come back
//! to its highest count, without the pods that an active fault has hit.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::event::Pod;
use quorate_model::history::{FaultRecord, History, Periods};
use quorate_model::{Judgement, Machine, Moment, Topology};

use super::LATE_REPORT;
use crate::check::kubelet;

/// The times of events are rounded to this many seconds.
const TIME_RESOLUTION: f64 = 0.001;
/// How many applications a message names.
const MOST_APPLICATIONS: usize = 3;

/// Judges all applications. `survivors` are the nodes that have no fault.
pub(super) fn judge(survivors: &[&Machine], topology: &Topology, history: &History) -> Judgement {
    let all = applications(survivors, topology, history);
    let each = all.iter().map(|(owner, it)| it.judge(owner));
    Judgement::all(
        each.filter(|it| *it != Judgement::True)
            .take(MOST_APPLICATIONS),
    )
}

/// The applications that have lost a pod and are starting none, each with the number of its pods.
/// Only the API can tell whether they want more.
pub(super) fn may_lack_pods<'a>(
    survivors: &[&Machine],
    topology: &Topology,
    history: &'a History,
) -> BTreeMap<&'a str, usize> {
    applications(survivors, topology, history)
        .into_iter()
        .filter(|(_, it)| it.has_shrunk() && it.pods.iter().all(|pod| pod.ready))
        .map(|(owner, it)| (owner, it.pods.len() + it.excused))
        .collect()
}

/// The pods of one owner. Those that have a fault, or whose machine has one, do not count.
#[derive(Default)]
struct Application<'a> {
    /// The pods that count.
    pods: Vec<&'a Pod>,
    /// How many of its pods do not count, but keep it from starting others.
    excused: usize,
    /// The names of the pods that the active faults have hit. Some may be gone by now.
    hit: BTreeSet<&'a str>,
    /// How many pods it wants, if that is known.
    wanted: Option<usize>,
    /// Its highest count of ready pods.
    most_ready: usize,
    /// The same since the active faults began, so they excuse none of these pods.
    most_ready_since_faults: usize,
    /// How many ready pods the active faults have spared.
    spared: usize,
    /// Whether any pod is ready, even one that does not count.
    has_ready_pod: bool,
    /// Whether a pod that counts has ended or was deleted during the steps.
    has_removed_pod: bool,
    /// Whether no pod is ready, and the last ready pod has no fault.
    has_lost_last_pod: bool,
}

impl Application<'_> {
    /// How many of its pods the active faults account for.
    fn forgiven(&self) -> usize {
        self.excused.max(self.hit.len())
    }

    /// Whether a pod has left it. That pod may still exist, with another owner or none.
    fn has_shrunk(&self) -> bool {
        self.has_removed_pod || self.pods.len() + self.forgiven() < self.most_ready
    }

    fn judge(&self, owner: &str) -> Judgement {
        let wanted = self.wanted.unwrap_or(usize::MAX);
        let spared = self.spared.min(wanted);
        let required = self
            .most_ready
            .min(wanted)
            .saturating_sub(self.forgiven())
            .max(spared)
            .max(self.most_ready_since_faults.min(wanted));
        // They need not be the same pods as before: in some applications, only the leader is ready.
        let ready = self.pods.iter().filter(|it| it.ready).count();
        if (ready < required || self.has_lost_last_pod)
            && let Some(Pod { pod, node, .. }) = self.pods.iter().find(|it| !it.ready)
        {
            let node = node.as_deref().unwrap_or("no node");
            return Judgement::False(format!(
                "{owner} has lost a ready pod: {pod} on {node} is not ready"
            ));
        }
        let has_vanished = spared > 0 && !self.has_ready_pod;
        Judgement::unless(has_vanished.then(|| format!("{owner} has no ready pod left")))
    }
}

/// All applications, by their owners.
fn applications<'a>(
    survivors: &[&Machine],
    topology: &Topology,
    history: &'a History,
) -> BTreeMap<&'a str, Application<'a>> {
    let counts = |pod: &Pod| {
        let is_survivor = |node: &String| survivors.iter().any(|it| it.name.as_str() == node);
        !history.is_hit(&pod.pod) && pod.node.as_ref().is_none_or(is_survivor)
    };
    let active = history
        .injected()
        .filter(|it| it.over.is_none())
        .map(|it| it.begun);
    let active = Vec::from_iter(active.chain(history.new_fault().map(|it| it.begun)));

    let mut all: BTreeMap<&str, Application<'_>> = BTreeMap::new();
    for pod in history.pods.values().filter(|it| it.is_live()) {
        let application = all.entry(&pod.owner).or_default();
        application.has_ready_pod |= pod.ready;
        application.pods.extend(counts(pod).then_some(pod));
    }
    for pod in history
        .pods
        .values()
        .filter(|it| !counts(it) && holds_its_place(it))
    {
        all.entry(&pod.owner).or_default().excused += 1;
    }
    let before_faults = active.iter().flat_map(|at| history.pods_at(*at));
    for pod in before_faults.filter(|it| !counts(it)) {
        all.entry(&pod.owner).or_default().hit.insert(&pod.pod);
    }
    let spared = active.iter().map(|at| {
        ready_without_fault(*at, topology, history)
            .filter(|it| counts(it))
            .collect()
    });
    for (owner, count) in highest_counts(spared) {
        all.entry(owner).or_default().spared = count;
    }
    let ready = ready_before_actions(topology, history);
    let since_faults = ready
        .iter()
        .filter(|(at, _)| active.iter().all(|begun| at > begun))
        .map(|(_, pods)| pods.iter().copied().filter(|it| counts(it)).collect());
    for (owner, count) in highest_counts(since_faults) {
        all.entry(owner).or_default().most_ready_since_faults = count;
    }
    for (owner, count) in highest_counts(ready.into_iter().map(|(_, pods)| pods)) {
        all.entry(owner).or_default().most_ready = count;
    }
    for pod in history.pods_that_turned_unready() {
        let application = all.entry(&pod.owner).or_default();
        let is_live = application
            .pods
            .iter()
            .any(|it| (&it.pod, &it.uid) == (&pod.pod, &pod.uid));
        application.has_removed_pod |= counts(pod) && !is_live;
        application.has_lost_last_pod = counts(pod) && !application.has_ready_pod;
    }
    for (owner, application) in &mut all {
        application.wanted = history.replicas.get(*owner).copied();
    }
    all
}

/// Whether its owner waits for this pod. A ReplicaSet replaces a pod as soon as its deletion begins.
fn holds_its_place(pod: &Pod) -> bool {
    let kind = pod.owner.split('/').next();
    pod.is_live() || !matches!(kind, Some("deployment" | "replicaset"))
}

/// The times of the first step, of each fault and of each command, with the pods that were ready then.
fn ready_before_actions<'a>(
    topology: &Topology,
    history: &'a History,
) -> Vec<(Moment, Vec<&'a Pod>)> {
    let faults = history
        .injected()
        .map(|it| it.begun)
        .chain(history.clock.first_step());
    let before_faults = faults.map(|at| (at, ready_without_fault(at, topology, history).collect()));
    // While commands hand over from one leader to another, both are ready for a moment.
    let before_commands = history.procedure_starts.iter().map(|at| {
        let ready = ready_without_fault(*at, topology, history);
        (
            *at,
            ready.filter(|it| !history.steps_down(it, *at)).collect(),
        )
    });
    before_faults.chain(before_commands).collect()
}

/// The pods that were ready at this time, and had no fault yet. The status of the others may be stale.
fn ready_without_fault<'a>(
    at: Moment,
    topology: &Topology,
    history: &'a History,
) -> impl Iterator<Item = &'a Pod> + use<'a> {
    let before = at - TIME_RESOLUTION;
    let faults = history
        .injected()
        .filter(move |it| it.period().contains(&before));
    // After a fault of its node, kubelet needs time to correct the status.
    let recently = at - LATE_REPORT;
    let faulty = topology.nodes().filter(|node| {
        let name = node.name.as_str();
        let own = Periods::from_iter(history.faults_of(name).map(FaultRecord::period));
        let lacks_balancers = |at| kubelet::lacks_balancers(node, at, topology, history);
        own.overlaps(recently, before)
            || history.cut_off(name, topology).overlaps(recently, before)
            || [recently, before].into_iter().any(lacks_balancers)
    });
    let faulty = Vec::from_iter(faulty.map(|it| it.name.to_string()));
    history.ready_pods_at(at).filter(move |pod| {
        let is_hit = faults
            .clone()
            .any(|it| it.pods.get(&pod.pod) == Some(&pod.uid));
        !is_hit && pod.node.as_ref().is_none_or(|it| !faulty.contains(it))
    })
}

/// For each owner, the highest number of its pods in any of these lists.
fn highest_counts<'a>(lists: impl IntoIterator<Item = Vec<&'a Pod>>) -> BTreeMap<&'a str, usize> {
    let mut highest = BTreeMap::new();
    for mut pods in lists {
        pods.sort_by_key(|it| &it.owner);
        for same in pods.chunk_by(|one, other| one.owner == other.owner) {
            let count = highest.entry(same[0].owner.as_str()).or_default();
            *count = same.len().max(*count);
        }
    }
    highest
}

#[cfg(test)]
mod tests {
    use quorate_model::event::EventKind;
    use quorate_model::history::StepClock;
    use quorate_model::{FaultAction, Selector};

    use super::*;
    use crate::check::cluster::survivors;
    use crate::check::tests::story::{Story, topology};

    fn pods_stay_ready(history: &History) -> Judgement {
        let topology = topology();
        judge(&survivors(&topology, history), &topology, history)
    }

    fn scale(story: Story, at: f64, replicas: usize) -> Story {
        let owner = "sh-cgi".to_owned();
        story.add(at, EventKind::Scale { owner, replicas })
    }

    #[test]
    fn an_application_must_keep_as_many_ready_pods_on_the_survivors() {
        let pod = |story: Story, at, name, node, ready| {
            story.pod_as(at, name, Some(node), 1.0, "Running", ready, false)
        };
        let story = pod(
            pod(Story::default(), 5.0, "a", "master2", true),
            5.0,
            "b",
            "master1",
            true,
        );
        let story = pod(
            story.fault(20.0, 21.0, FaultAction::Kill, "master1"),
            60.0,
            "b",
            "master1",
            false,
        );
        let lost = pod(story.clone(), 61.0, "a", "master2", false);
        let deleted = story
            .clone()
            .deleted_pod("sh-cgi", 61.0, "a", "master2")
            .deleted_pod("sh-cgi", 61.0, "b", "master1");
        let taken_over = pod(lost.clone(), 62.0, "c", "master3", true);
        for (story, holds) in [
            (story, true),
            (lost, false),
            (deleted, false),
            (taken_over, true),
        ] {
            assert_eq!(pods_stay_ready(&story.0) == Judgement::True, holds);
        }
    }

    #[test]
    fn an_application_must_keep_its_pods_from_the_first_step_on() {
        let mut story = Story::default().pod(5.0, "a", Some("master2"), 1.0);
        story.0.clock = StepClock::starting_at(Some(Moment::from_secs(10.0)));
        let lost = story.pod_as(15.0, "a", Some("master2"), 1.0, "Running", false, false);
        assert_ne!(pods_stay_ready(&lost.0), Judgement::True);
        // A later fault forgives that only if it hits the same machine.
        for (machine, holds) in [("master1", false), ("master2", true)] {
            let later = lost.clone().fault(20.0, 21.0, FaultAction::Kill, machine);
            assert_eq!(pods_stay_ready(&later.0) == Judgement::True, holds);
        }
    }

    /// `a` runs on master2 and `b` on master3. The steps begin at 10 s.
    fn two_ready_pods() -> Story {
        let story = Story::default().pod(5.0, "a", Some("master2"), 1.0);
        let mut story = story.pod(5.0, "b", Some("master3"), 1.0);
        story.0.clock = StepClock::starting_at(Some(Moment::from_secs(10.0)));
        story
    }

    #[test]
    fn scaling_changes_how_many_pods_must_be_ready() {
        let reboot = |story: Story, at| story.fault(at, at + 0.5, FaultAction::Reboot, "master1");
        let grown = scale(reboot(two_ready_pods(), 11.0), 12.0, 3);
        let shrunk = scale(two_ready_pods(), 12.0, 1).deleted_pod("sh-cgi", 13.0, "a", "master2");
        for (story, holds) in [
            (reboot(grown.clone(), 14.0), true),
            (
                reboot(grown.pod(13.0, "c", Some("master2"), 1.0), 14.0),
                false,
            ),
            (shrunk.clone(), true),
            (scale(shrunk, 14.0, 2), false),
        ] {
            let story = story.pod_as(15.0, "c", Some("master2"), 1.0, "Running", false, false);
            let judgement = pods_stay_ready(&story.0);
            assert_eq!(judgement == Judgement::True, holds, "{judgement:?}");
        }
    }

    #[test]
    fn a_later_fault_does_not_forgive_the_loss_of_one_of_several_pods() {
        let lost =
            two_ready_pods().pod_as(15.0, "a", Some("master2"), 1.0, "Running", false, false);
        for (machine, holds) in [("master1", false), ("master2", true)] {
            let later = lost.clone().fault(20.0, 21.0, FaultAction::Kill, machine);
            let judgement = pods_stay_ready(&later.0);
            assert_eq!(judgement == Judgement::True, holds, "{machine}");
        }
    }

    #[test]
    fn a_fault_in_a_pod_excuses_its_successor_only_until_that_has_been_ready() {
        let pause = FaultAction::InPods {
            pods: Selector {
                labels: "app=db".to_owned(),
                namespace: None,
            },
            fault: FaultAction::Pause.into(),
            injected_by: None,
        };
        let hit = EventKind::PodsHit {
            machine: "master2".to_owned(),
            pods: [("a".to_owned(), String::new())].into(),
        };
        let story = two_ready_pods()
            .fault(20.0, 21.0, pause, "master2")
            .add(21.0, hit);
        for (turns, holds) in [
            (&[("a", "", false)][..], true),
            (&[("a", "new", false)], true),
            (&[("a", "new", false), ("a", "new", true)], true),
            (
                &[("a", "new", false), ("a", "new", true), ("a", "new", false)],
                false,
            ),
            (
                &[("a", "new", false), ("a", "new", true), ("b", "", false)],
                false,
            ),
        ] {
            let mut story = story.clone();
            for (at, (name, uid, ready)) in (30..).zip(turns) {
                let mut pod = story.0.pods[*name].clone();
                pod.uid = (*uid).to_owned();
                pod.ready = *ready;
                story = story.add(f64::from(at), EventKind::Pod(pod));
            }
            let judgement = pods_stay_ready(&story.0);
            assert_eq!(judgement == Judgement::True, holds, "{turns:?}");
        }
    }

    #[test]
    fn a_pod_that_went_before_a_fault_is_missed_unless_scaling_removed_it() {
        for (replicas, holds) in [(1, true), (2, false)] {
            let story = scale(two_ready_pods(), 14.0, replicas)
                .deleted_pod("sh-cgi", 15.0, "a", "master2")
                .fault(20.0, 21.0, FaultAction::Kill, "master1")
                .pod_as(25.0, "c", Some("master2"), 1.0, "Pending", false, false);
            assert_eq!(pods_stay_ready(&story.0) == Judgement::True, holds);
        }
    }

    #[test]
    fn the_api_is_asked_about_a_missing_pod_even_after_a_fault_has_hit_another() {
        let story = two_ready_pods()
            .deleted_pod("sh-cgi", 15.0, "a", "master2")
            .fault(20.0, 21.0, FaultAction::Kill, "master3")
            .pod_as(60.0, "b", Some("master3"), 1.0, "Running", false, false);
        let topology = topology();
        let asked = may_lack_pods(&survivors(&topology, &story.0), &topology, &story.0);
        assert_eq!(asked, [("sh-cgi", 1)].into());
    }

    #[test]
    fn a_pod_that_a_fault_has_removed_is_excused_but_hides_no_missing_pod() {
        let story = two_ready_pods()
            .pod_as(15.0, "a", Some("master2"), 1.0, "Running", false, false)
            .fault(20.0, 21.0, FaultAction::Kill, "master2")
            .pod_as(22.0, "a", Some("master2"), 1.0, "absent", false, true);
        let waiting = story
            .clone()
            .pod_as(23.0, "c", None, 1.0, "Pending", false, false);
        assert_eq!(pods_stay_ready(&waiting.0), Judgement::True);
        let lacking = story
            .pod(23.0, "c", Some("master1"), 23.0)
            .deleted_pod("sh-cgi", 24.0, "b", "master3");
        let topology = topology();
        let asked = may_lack_pods(&survivors(&topology, &lacking.0), &topology, &lacking.0);
        assert_eq!(asked, [("sh-cgi", 1)].into());
    }

    #[test]
    fn the_replacement_of_a_pod_does_not_inherit_its_excuse() {
        let mut story = two_ready_pods()
            .fault(20.0, 21.0, FaultAction::Kill, "master2")
            .pod(25.0, "c", Some("master1"), 25.0);
        story.0.procedure_starts.push(Moment::from_secs(30.0));
        assert_eq!(pods_stay_ready(&story.0), Judgement::True);
        let story = story.pod_as(35.0, "c", Some("master1"), 33.0, "Running", false, false);
        assert_ne!(pods_stay_ready(&story.0), Judgement::True);
    }

    #[test]
    fn a_pod_that_has_lost_its_owner_is_missed() {
        let story = two_ready_pods();
        let mut orphan = story.0.pods["a"].clone();
        orphan.owner = "pod/a".to_owned();
        let story = story.add(15.0, EventKind::Pod(orphan));
        let topology = topology();
        let asked = may_lack_pods(&survivors(&topology, &story.0), &topology, &story.0);
        assert_eq!(asked, [("sh-cgi", 1)].into());
    }

    #[test]
    fn an_application_may_be_scaled_to_zero_during_a_fault() {
        let story = two_ready_pods().fault(20.0, 21.0, FaultAction::Kill, "master1");
        let story = scale(story, 22.0, 0)
            .deleted_pod("sh-cgi", 23.0, "a", "master2")
            .deleted_pod("sh-cgi", 23.0, "b", "master3");
        assert_eq!(pods_stay_ready(&story.0), Judgement::True);
    }

    #[test]
    fn a_pod_that_came_during_one_fault_must_survive_the_next() {
        let story = two_ready_pods()
            .fault(20.0, 21.0, FaultAction::Kill, "master1")
            .pod(25.0, "c", Some("master2"), 25.0)
            .fault(30.0, 31.0, FaultAction::Reboot, "master2")
            .fault(40.0, 41.0, FaultAction::Start, "master1")
            .pod_as(45.0, "c", Some("master2"), 35.0, "Running", false, false);
        assert_ne!(pods_stay_ready(&story.0), Judgement::True);
    }

    #[test]
    fn a_new_pod_must_survive_a_command_but_may_step_down() {
        for (started, holds) in [(15.0, true), (22.0, false)] {
            let mut story = two_ready_pods().pod(15.0, "c", Some("master2"), 15.0);
            story.0.procedure_starts.push(Moment::from_secs(20.0));
            let story = story.pod_as(25.0, "c", Some("master2"), started, "Running", false, false);
            assert_eq!(pods_stay_ready(&story.0) == Judgement::True, holds);
        }
    }

    #[test]
    fn a_dead_leader_that_is_still_reported_as_ready_is_not_counted_beside_its_successor() {
        let story = Story::default()
            .pod(5.0, "a", Some("master1"), 1.0)
            .fault(20.0, 21.0, FaultAction::Kill, "master1")
            .pod(25.0, "b", Some("master2"), 1.0)
            .fault(30.0, 31.0, FaultAction::Reboot, "master3")
            .fault(40.0, 41.0, FaultAction::Start, "master1")
            .fault(42.0, 43.0, FaultAction::Reboot, "master3")
            .pod_as(45.0, "a", Some("master1"), 44.0, "Running", false, false);
        assert_eq!(pods_stay_ready(&story.0), Judgement::True);
    }

    #[test]
    fn an_application_without_any_ready_pod_does_not_work_even_if_nothing_is_starting() {
        let story = Story::default()
            .pod(5.0, "a", Some("master1"), 1.0)
            .pod(5.0, "b", Some("master2"), 1.0)
            .fault(20.0, 21.0, FaultAction::Kill, "master1")
            .pod_as(60.0, "a", Some("master1"), 1.0, "Running", false, false)
            .deleted_pod("sh-cgi", 61.0, "b", "master2");
        assert_ne!(pods_stay_ready(&story.0), Judgement::True);
    }
}
