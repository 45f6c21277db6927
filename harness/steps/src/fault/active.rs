//! Tracks active faults, to revert them at the end of a run and to recognize changes that no step
//! caused.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::Pod;
use quorate_model::{Effect, FaultAction, MachineName};

use super::error::FaultError;

/// Active faults, in the order in which they were injected. Plans, which may not know the machines
/// yet, have other names for them.
#[derive(Debug, Clone)]
pub struct ActiveFaults<Name>(pub Vec<(Name, FaultAction)>);

impl<Name> Default for ActiveFaults<Name> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<Name: PartialEq> ActiveFaults<Name> {
    /// Adds the fault that a step injects. Returns whether it lasts.
    pub fn add(&mut self, machine: Name, verb: &FaultAction) -> bool {
        let lasts = verb.lasts();
        if lasts {
            self.0.push((machine, verb.clone()));
        }
        lasts
    }

    /// Removes the faults that a step reverts, and returns them.
    pub fn revert(&mut self, machine: &Name, verb: &FaultAction) -> Vec<FaultAction> {
        let reverted = self
            .0
            .extract_if(.., |(on, fault)| on == machine && verb.ends(fault));
        reverted.map(|(_, fault)| fault).collect()
    }

    /// Removes one fault. If a plan has it twice, that is the later one.
    pub fn remove(&mut self, machine: &Name, fault: &FaultAction) {
        if let Some(index) = self
            .0
            .iter()
            .rposition(|(on, it)| on == machine && it == fault)
        {
            self.0.remove(index);
        }
    }

    /// The faults of a machine.
    pub fn on(&self, machine: &Name) -> impl DoubleEndedIterator<Item = &FaultAction> {
        self.0
            .iter()
            .filter(move |(on, _)| on == machine)
            .map(|(_, fault)| fault)
    }

    /// The faults that `restore` ends, the latest first. Each comes with the machines on which it
    /// ends at the same time. Wiped members come last, because etcd accepts a new member only if
    /// all others are running.
    pub fn restored_by(&self, on: &[Name], only: Option<&str>) -> Vec<(FaultAction, Vec<Name>)>
    where
        Name: Clone,
    {
        let is_selected = |fault: &FaultAction| {
            only.is_none_or(|only| {
                only == fault.name || only.trim_end_matches(".service") == fault.short_name()
            })
        };
        let mut faults: Vec<_> = self.0.iter().rev().collect();
        faults.retain(|(machine, fault)| on.contains(machine) && is_selected(fault));
        faults.sort_by_key(|(_, fault)| fault.has(&Effect::EtcdDataLost));
        faults
            .chunk_by(|(_, one), (_, other)| one == other)
            .map(|same| {
                let machines = same.iter().rev().map(|(machine, _)| machine.clone());
                (same[0].1.clone(), machines.collect())
            })
            .collect()
    }

    /// Whether a machine has this fault.
    pub fn has(&self, machine: &Name, fault: &FaultAction) -> bool {
        self.on(machine).any(|it| it == fault)
    }
}

/// Saves the active faults outside of Quorate, so that they can be reverted even if it is killed.
type Save = Box<dyn Fn(&[(MachineName, FaultAction)]) -> Result<(), String> + Send + Sync>;

/// The active faults of a run.
#[derive(Default)]
pub struct FaultTracker {
    known: Mutex<Known>,
    save: Option<Save>,
}

#[derive(Default)]
struct Known {
    faults: ActiveFaults<MachineName>,
    /// When a step last acted on a machine, and whether it still does.
    touched: BTreeMap<MachineName, (Instant, bool)>,
    /// What each step has injected, the latest last.
    steps: Vec<StepFault>,
    /// The pods that each fault in pods has hit, the latest fault last.
    hit: Vec<(MachineName, FaultAction, Vec<Pod>)>,
    /// The machines whose container runtime did not respond when Quorate last checked.
    unresponsive_runtimes: BTreeSet<MachineName>,
}

/// The fault of one step.
struct StepFault {
    fault: FaultAction,
    /// The machines on which it has not been reverted.
    machines: Vec<MachineName>,
    /// Whether it had an effect on one of the others.
    had_effect: bool,
}

impl FaultTracker {
    /// Saves the active faults whenever they change. `faults` are active already.
    pub fn saved(
        faults: Vec<(MachineName, FaultAction)>,
        save: impl Fn(&[(MachineName, FaultAction)]) -> Result<(), String> + Send + Sync + 'static,
    ) -> Self {
        let known = Known {
            faults: ActiveFaults(faults),
            ..Known::default()
        };
        Self {
            known: Mutex::new(known),
            save: Some(Box::new(save)),
        }
    }

    /// Something other than a fault starts or stops changing these machines.
    pub fn touch<'a>(&self, machines: impl Iterator<Item = &'a MachineName>, acts: bool) {
        self.known()
            .touched
            .extend(machines.map(|machine| (machine.clone(), (Instant::now(), acts))));
    }

    /// A step has given up before it changed a machine.
    pub(super) fn give_up(&self, machine: &MachineName, verb: &FaultAction) {
        self.touch([machine].into_iter(), false);
        self.forget(machine, verb);
    }

    fn save(&self, known: &Known) -> Result<(), String> {
        self.save
            .as_ref()
            .map_or(Ok(()), |save| save(&known.faults.0))
    }

    /// Saves that faults were reverted. If that fails, they are only reverted once more.
    fn save_reverted(&self, known: &Known) {
        if let Err(error) = self.save(known) {
            tracing::warn!(%error, "cannot record that a fault was reverted");
        }
    }

    /// A step has acted on a machine. Returns the faults that it reverted.
    pub(super) fn end(&self, machine: &MachineName, verb: &FaultAction) -> Vec<FaultAction> {
        let mut known = self.known();
        known
            .touched
            .insert(machine.clone(), (Instant::now(), false));
        let reverted = known.faults.revert(machine, verb);
        self.save_reverted(&known);
        reverted
    }

    /// A step is about to inject a fault into these machines.
    pub(super) fn begin_step(&self, machines: &[MachineName], fault: &FaultAction) {
        self.known().steps.push(StepFault {
            fault: fault.clone(),
            machines: machines.to_vec(),
            had_effect: false,
        });
    }

    /// Notes whether a fault that was just reverted on a machine had no effect there. Returns whether
    /// that was the last machine of its step, and it had none on any.
    pub(super) fn has_missed_everywhere(
        &self,
        machine: &MachineName,
        fault: &FaultAction,
        has_missed: bool,
    ) -> bool {
        let Known { steps, faults, .. } = &mut *self.known();
        let is_meant = |it: &&mut StepFault| it.fault == *fault && it.machines.contains(machine);
        let Some(step) = steps.iter_mut().rfind(is_meant) else {
            return has_missed;
        };
        step.machines.retain(|it| faults.has(it, fault));
        step.had_effect |= !has_missed;
        step.machines.is_empty() && !step.had_effect
    }

    /// The active faults in words, in the order in which they were injected.
    #[cfg(test)]
    pub(super) fn described(&self) -> Vec<String> {
        self.known()
            .faults
            .0
            .iter()
            .map(|(machine, verb)| format!("`{}`", verb.describe(machine)))
            .collect()
    }

    /// Whether a step is acting on a machine, or has done so in the last `within`.
    pub fn touched(&self, machine: &MachineName, within: Duration) -> bool {
        self.known()
            .touched
            .get(machine)
            .is_some_and(|(at, acts)| *acts || at.elapsed() < within)
    }

    /// Whether a step switched a machine off, or may be doing so.
    pub fn switched_off(&self, machine: &MachineName) -> bool {
        self.touched(machine, Duration::ZERO)
            || self.any(machine, |fault| fault.has(&Effect::PoweredOff))
    }

    /// Whether a step paused a machine, or may be doing so.
    pub fn paused(&self, machine: &MachineName) -> bool {
        self.touched(machine, Duration::ZERO)
            || self.any(machine, |fault| fault.has(&Effect::Paused))
    }

    pub(super) fn unresponsive_runtimes(&self) -> BTreeSet<MachineName> {
        self.known().unresponsive_runtimes.clone()
    }

    /// Notes whether the container runtime of a machine responds. Returns true if that is a change.
    pub(super) fn set_runtime(&self, machine: &MachineName, responds: bool) -> bool {
        let unresponsive = &mut self.known().unresponsive_runtimes;
        if responds {
            unresponsive.remove(machine)
        } else {
            unresponsive.insert(machine.clone())
        }
    }

    /// The faults that are active now.
    pub(super) fn faults(&self) -> ActiveFaults<MachineName> {
        self.known().faults.clone()
    }

    /// The machines with an active fault that have power.
    pub(super) fn leased(&self) -> BTreeSet<MachineName> {
        let known = self.known();
        let machines = known.faults.0.iter().map(|(machine, _)| machine);
        machines
            .filter(|machine| !known.faults.on(machine).any(FaultAction::halts))
            .cloned()
            .collect()
    }

    /// All active faults in the order in which the end of a run reverts them: the latest first.
    /// Machines with a wiped member come last, because etcd accepts a new member only if all others
    /// are running.
    pub(super) fn in_revert_order(&self) -> Vec<(MachineName, FaultAction)> {
        let mut faults = self.faults().0;
        faults.reverse();
        faults.sort_by_key(|(machine, _)| self.wiped(machine));
        faults
    }

    /// Whether an active fault makes the machine's etcd member unavailable to the others.
    pub(super) fn is_etcd_unavailable(&self, machine: &MachineName) -> bool {
        self.any(machine, FaultAction::takes_etcd)
    }

    /// Whether a machine is off or paused.
    pub(super) fn is_down(&self, machine: &MachineName) -> bool {
        self.any(machine, FaultAction::halts)
    }

    /// Whether the etcd member of a machine is wiped.
    pub(super) fn wiped(&self, machine: &MachineName) -> bool {
        self.any(machine, |fault| fault.has(&Effect::EtcdDataLost))
    }

    /// Remembers the pods that a fault hits. Their labels may change afterwards.
    pub(super) fn remember_hit(&self, machine: &MachineName, verb: &FaultAction, pods: Vec<Pod>) {
        self.known().hit.push((machine.clone(), verb.clone(), pods));
    }

    /// The pods that a fault hit when it was last injected.
    pub(super) fn hit_by(&self, machine: &MachineName, verb: &FaultAction) -> Vec<Pod> {
        let hit = &self.known().hit;
        let last = hit.iter().rfind(|(on, it, _)| on == machine && it == verb);
        last.map(|(_, _, pods)| pods.clone()).unwrap_or_default()
    }

    /// Whether an earlier step has hit this pod with the same fault, which is still active.
    pub(super) fn has_already(&self, pod: &Pod, verb: &FaultAction) -> bool {
        let known = self.known();
        known.hit.iter().any(|(machine, fault, pods)| {
            fault.repeats(verb)
                && known.faults.has(machine, fault)
                && pods.iter().any(|it| it.metadata.uid == pod.metadata.uid)
        })
    }

    /// A step is about to act on a machine.
    pub(super) fn begin(
        &self,
        machine: &MachineName,
        verb: &FaultAction,
    ) -> Result<(), FaultError> {
        let mut known = self.known();
        // Nobody could revert it if Quorate were killed now.
        if known.faults.add(machine.clone(), verb)
            && let Err(error) = self.save(&known)
        {
            known.faults.0.pop();
            return Err(FaultError::Refused(format!(
                "cannot record the fault before it is injected: {error}"
            )));
        }
        known
            .touched
            .insert(machine.clone(), (Instant::now(), true));
        Ok(())
    }

    /// One fault of a machine was reverted.
    pub(super) fn forget(&self, machine: &MachineName, verb: &FaultAction) {
        let mut known = self.known();
        known.faults.remove(machine, verb);
        self.save_reverted(&known);
    }

    fn any(&self, machine: &MachineName, is_meant: impl Fn(&FaultAction) -> bool) -> bool {
        self.known().faults.on(machine).any(is_meant)
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::testing::action;

    #[test]
    fn a_fault_has_missed_only_if_it_had_no_effect_on_any_machine_of_its_step() {
        let active = FaultTracker::default();
        let fault = &action("isolate");
        let machines = ["a", "b"].map(|it| MachineName(it.to_owned()));
        let revert = |index: usize, has_missed| {
            active.forget(&machines[index], fault);
            active.has_missed_everywhere(&machines[index], fault, has_missed)
        };
        for (per_step, missed_first, expected) in [
            (2, false, [false, false]),
            (2, true, [false, true]),
            (1, false, [false, true]),
            (1, true, [true, true]),
        ] {
            for step in machines.chunks(per_step) {
                active.begin_step(step, fault);
                step.iter().for_each(|it| active.begin(it, fault).unwrap());
            }
            assert_eq!([revert(0, missed_first), revert(1, true)], expected);
        }
    }

    #[test]
    fn in_revert_order_lists_lasting_faults_latest_first() {
        let active = FaultTracker::default();
        let [one, two] = ["master1", "master2"].map(|name| MachineName(name.to_owned()));
        let stop_etcd = action("stop-service: { service: etcd }");
        let [kill, pause, reboot] = ["kill", "pause", "reboot"].map(action);
        for (machine, fault) in [
            (&one, &stop_etcd),
            (&one, &kill),
            (&two, &reboot),
            (&two, &pause),
        ] {
            active.begin(machine, fault).unwrap();
            active.end(machine, fault);
        }
        assert_eq!(
            active.in_revert_order(),
            [(two, pause), (one.clone(), kill), (one, stop_etcd)]
        );
    }

    #[test]
    fn a_wiped_member_is_replaced_after_the_other_members_are_back() {
        let active = FaultTracker::default();
        let [one, two] = ["master1", "master2"].map(|name| MachineName(name.to_owned()));
        let [kill, wipe] = ["kill", "wipe"].map(action);
        active.begin(&one, &kill).unwrap();
        active.begin(&two, &wipe).unwrap();
        assert_eq!(active.in_revert_order(), [(one, kill), (two, wipe)]);
    }

    #[test]
    fn a_pod_has_a_fault_from_its_hit_until_the_revert() {
        let active = FaultTracker::default();
        let node = MachineName("worker1".to_owned());
        let isolate = action("isolate: { pods: role=primary }");
        let [first, second] = [1, 2].map(|step| isolate.in_step(step));
        let [hit, other] = ["a", "b"].map(|uid| {
            let mut pod = Pod::default();
            pod.metadata.uid = Some(uid.to_owned());
            pod
        });
        active.begin(&node, &first).unwrap();
        active.remember_hit(&node, &first, vec![hit.clone()]);
        assert!(!crate::fault::conflict(&first, &second));
        assert!(active.has_already(&hit, &second) && !active.has_already(&other, &second));
        active.forget(&node, &first);
        assert!(!active.has_already(&hit, &second));
    }

    #[test]
    fn a_fault_that_cannot_be_recorded_is_not_active() {
        let active = FaultTracker::saved(Vec::new(), |_| Err("the disk is full".to_owned()));
        active
            .begin(&MachineName("master1".to_owned()), &action("kill"))
            .unwrap_err();
        assert_eq!(active.in_revert_order(), []);
    }

    #[test]
    fn a_fault_that_is_reverted_alone_leaves_all_others_active() {
        let active = FaultTracker::default();
        let [one, two] = ["master1", "master2"].map(|name| MachineName(name.to_owned()));
        for (machine, verb) in [
            (&one, &action("isolate")),
            (&one, &action("fill-etcd")),
            (&two, &action("isolate")),
        ] {
            active.begin(machine, verb).unwrap();
        }
        active.forget(&one, &action("isolate"));
        assert_eq!(
            active.described(),
            ["`fill-etcd master1`", "`isolate master2`"]
        );
    }

    #[test]
    fn a_machine_that_boots_starts_its_units_but_not_its_stopped_static_pods() {
        for starts in ["start", "reboot"].map(action) {
            let active = FaultTracker::default();
            let one = MachineName("master1".to_owned());
            let [kubelet, etcd] = ["kubelet", "etcd"]
                .map(|service| action(&format!("stop-service: {{ service: {service} }}")));
            for verb in [&etcd, &kubelet, &starts] {
                active.begin(&one, verb).unwrap();
                active.end(&one, verb);
            }
            assert_eq!(active.in_revert_order(), [(one, etcd)]);
        }
    }

    #[test]
    fn a_machine_is_expected_to_be_off_only_if_a_step_did_it() {
        let active = FaultTracker::default();
        let one = MachineName("master1".to_owned());
        assert!(
            !active.switched_off(&one)
                && !active.paused(&one)
                && !active.touched(&one, Duration::MAX)
        );
        active.begin(&one, &action("reboot")).unwrap();
        assert!(
            active.switched_off(&one) && active.paused(&one),
            "a reboot is under way"
        );
        active.end(&one, &action("reboot"));
        assert!(!active.switched_off(&one) && active.touched(&one, Duration::MAX));
        active.begin(&one, &action("pause")).unwrap();
        active.end(&one, &action("pause"));
        assert!(!active.switched_off(&one) && active.paused(&one));
    }
}
