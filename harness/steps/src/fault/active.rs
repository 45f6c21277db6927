//! Tracks active faults, to revert them at the end of a run and to recognize changes that no step
//! caused.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::Pod;
use quorate_model::{Effect, FaultAction, MachineName};
use serde_json::{Value as Json, json};

use super::error::FaultError;

/// The parameter of a stored power cut that lists the other machines that it may have hit.
const COLLATERAL: &str = "may-have-hit";

/// Active faults, in injection order. `Name` identifies a machine. It is generic because the
/// planner uses placeholders for machines that are selected at run time.
#[derive(Debug, Clone)]
pub struct ActiveFaults<Name>(pub Vec<(Name, FaultAction)>);

impl<Name> Default for ActiveFaults<Name> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<Name: PartialEq> ActiveFaults<Name> {
    /// Adds a fault if it is lasting, and returns whether it was added.
    pub fn add(&mut self, machine: Name, action: &FaultAction) -> bool {
        let lasts = action.lasts();
        if lasts {
            self.0.push((machine, action.clone()));
        }
        lasts
    }

    /// Removes the faults that a step reverts, and returns them.
    pub fn revert(&mut self, machine: &Name, action: &FaultAction) -> Vec<FaultAction> {
        let reverted = self
            .0
            .extract_if(.., |(on, fault)| on == machine && action.ends(fault));
        reverted.map(|(_, fault)| fault).collect()
    }

    /// Removes one fault. If a plan contains the fault twice, removes the later entry.
    pub fn remove(&mut self, machine: &Name, fault: &FaultAction) {
        if let Some(index) = self
            .0
            .iter()
            .rposition(|(on, active)| on == machine && active == fault)
        {
            self.0.remove(index);
        }
    }

    /// The active faults of a machine.
    pub fn on(&self, machine: &Name) -> impl DoubleEndedIterator<Item = &FaultAction> {
        self.0
            .iter()
            .filter(move |(on, _)| on == machine)
            .map(|(_, fault)| fault)
    }

    /// The faults that `restore` reverts, newest first, each with the machines on which it is
    /// reverted together. `wipe` comes last, because etcd accepts a new member only if all other
    /// members are running.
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
        faults.sort_by_key(|(_, fault)| fault.is_reverted_last());
        faults
            .chunk_by(|(_, one), (_, other)| one == other)
            .map(|group| {
                let machines = group.iter().rev().map(|(machine, _)| machine.clone());
                (group[0].1.clone(), machines.collect())
            })
            .collect()
    }

    /// Whether a machine has this fault.
    pub fn has(&self, machine: &Name, fault: &FaultAction) -> bool {
        self.on(machine).any(|active| active == fault)
    }
}

/// Persists the active faults, so that they can be reverted even if Quorate is killed.
type Save = Box<dyn Fn(&[(MachineName, FaultAction)]) -> Result<(), String> + Send + Sync>;

/// The active faults of a run.
#[derive(Default)]
pub struct FaultTracker {
    state: Mutex<TrackerState>,
    save: Option<Save>,
}

#[derive(Default)]
struct TrackerState {
    faults: ActiveFaults<MachineName>,
    /// When a step last acted on each machine, and whether that action is still in progress.
    touched: BTreeMap<MachineName, (Instant, bool)>,
    /// The fault that each step injected, oldest first.
    steps: Vec<StepFault>,
    /// The pods that each pod fault affected, oldest fault first.
    hit: Vec<(MachineName, FaultAction, Vec<Pod>)>,
    /// The machines whose container runtime did not respond when Quorate last checked.
    unresponsive_runtimes: BTreeSet<MachineName>,
}

/// The fault of one step.
struct StepFault {
    fault: FaultAction,
    /// The machines on which the fault has not been reverted yet.
    machines: Vec<MachineName>,
    /// Whether the fault had an effect on any machine where it has been reverted.
    had_effect: bool,
}

impl FaultTracker {
    /// Creates a tracker that starts with `faults` and calls `save` after every change.
    pub fn saved(
        faults: Vec<(MachineName, FaultAction)>,
        save: impl Fn(&[(MachineName, FaultAction)]) -> Result<(), String> + Send + Sync + 'static,
    ) -> Self {
        let state = TrackerState {
            faults: ActiveFaults(faults),
            ..TrackerState::default()
        };
        Self {
            state: Mutex::new(state),
            save: Some(Box::new(save)),
        }
    }

    /// Records that a step starts (`in_progress` is true) or stops changing these machines.
    pub fn touch<'a>(&self, machines: impl Iterator<Item = &'a MachineName>, in_progress: bool) {
        self.state()
            .touched
            .extend(machines.map(|machine| (machine.clone(), (Instant::now(), in_progress))));
    }

    /// Drops a fault that was refused before it changed the machine.
    pub(super) fn give_up(&self, machine: &MachineName, action: &FaultAction) {
        self.touch([machine].into_iter(), false);
        self.forget(machine, action);
    }

    fn save(&self, state: &TrackerState) -> Result<(), String> {
        self.save
            .as_ref()
            .map_or(Ok(()), |save| save(&state.faults.0))
    }

    /// Persists a revert. A failure is harmless: at worst, the fault is reverted a second time.
    fn save_reverted(&self, state: &TrackerState) {
        if let Err(error) = self.save(state) {
            tracing::warn!(%error, "cannot record that a fault was reverted");
        }
    }

    /// Records that an action has completed on a machine. Returns the faults that it reverted.
    pub(super) fn end(&self, machine: &MachineName, action: &FaultAction) -> Vec<FaultAction> {
        let mut state = self.state();
        state
            .touched
            .insert(machine.clone(), (Instant::now(), false));
        let reverted = state.faults.revert(machine, action);
        self.save_reverted(&state);
        reverted
    }

    /// Records that a step is about to inject a fault into these machines.
    pub(super) fn begin_step(&self, machines: &[MachineName], fault: &FaultAction) {
        self.state().steps.push(StepFault {
            fault: fault.clone(),
            machines: machines.to_vec(),
            had_effect: false,
        });
    }

    /// Records whether a fault that was just reverted on `machine` had no effect there. Returns
    /// true if this was the step's last machine and the fault had no effect on any of them.
    pub(super) fn has_missed_everywhere(
        &self,
        machine: &MachineName,
        fault: &FaultAction,
        has_missed: bool,
    ) -> bool {
        let TrackerState { steps, faults, .. } = &mut *self.state();
        let is_injected_here =
            |step: &&mut StepFault| step.fault == *fault && step.machines.contains(machine);
        let Some(step) = steps.iter_mut().rfind(is_injected_here) else {
            return has_missed;
        };
        step.machines
            .retain(|remaining| faults.has(remaining, fault));
        step.had_effect |= !has_missed;
        step.machines.is_empty() && !step.had_effect
    }

    /// Describes the active faults, in injection order.
    #[cfg(test)]
    pub(super) fn described(&self) -> Vec<String> {
        self.state()
            .faults
            .0
            .iter()
            .map(|(machine, action)| format!("`{}`", action.describe(machine)))
            .collect()
    }

    /// Whether a step is acting on the machine, or finished less than `within` ago.
    pub fn touched(&self, machine: &MachineName, within: Duration) -> bool {
        self.state()
            .touched
            .get(machine)
            .is_some_and(|(at, in_progress)| *in_progress || at.elapsed() < within)
    }

    /// Whether a step has powered off the machine, or may be doing so now.
    pub fn switched_off(&self, machine: &MachineName) -> bool {
        self.touched(machine, Duration::ZERO)
            || self.any(machine, |fault| fault.has(&Effect::PoweredOff))
    }

    /// Whether a step has paused the machine, or may be doing so now.
    pub fn paused(&self, machine: &MachineName) -> bool {
        self.touched(machine, Duration::ZERO)
            || self.any(machine, |fault| fault.has(&Effect::Paused))
    }

    pub(super) fn unresponsive_runtimes(&self) -> BTreeSet<MachineName> {
        self.state().unresponsive_runtimes.clone()
    }

    /// Records whether a machine's container runtime responds. Returns true if the state changed.
    pub(super) fn set_runtime(&self, machine: &MachineName, responds: bool) -> bool {
        let unresponsive = &mut self.state().unresponsive_runtimes;
        if responds {
            unresponsive.remove(machine)
        } else {
            unresponsive.insert(machine.clone())
        }
    }

    /// The faults that are active now.
    pub(super) fn faults(&self) -> ActiveFaults<MachineName> {
        self.state().faults.clone()
    }

    /// Returns true if any fault is active on the machine.
    pub fn has_fault(&self, machine: &MachineName) -> bool {
        self.state().faults.on(machine).next().is_some()
    }

    /// The machines whose fault leases need renewal: those with an active fault that are neither
    /// off nor paused.
    pub(super) fn leased(&self) -> BTreeSet<MachineName> {
        let state = self.state();
        let machines = state.faults.0.iter().map(|(machine, _)| machine);
        machines
            .filter(|machine| !state.faults.on(machine).any(FaultAction::halts))
            .cloned()
            .collect()
    }

    /// All active faults in the order in which the end of a run reverts them: newest first.
    /// Machines with a wiped etcd member come last, because etcd accepts a new member only if all
    /// other members are running.
    pub(super) fn in_revert_order(&self) -> Vec<(MachineName, FaultAction)> {
        let mut faults = self.faults().0;
        faults.reverse();
        faults.sort_by_key(|(machine, fault)| {
            (self.wiped(machine), fault.has(&Effect::OutOfService))
        });
        faults
    }

    /// Whether an active fault makes the machine's etcd member unavailable to the others.
    pub(super) fn is_etcd_unavailable(&self, machine: &MachineName) -> bool {
        self.any(machine, FaultAction::endangers_etcd_member)
    }

    /// Whether a machine is off or paused.
    pub(super) fn is_down(&self, machine: &MachineName) -> bool {
        self.any(machine, FaultAction::halts)
    }

    /// Whether the etcd member of a machine is wiped.
    pub(super) fn wiped(&self, machine: &MachineName) -> bool {
        self.any(machine, |fault| fault.has(&Effect::EtcdDataLost))
    }

    /// Stores the pods that a fault affects, because their labels may change later.
    pub(super) fn remember_hit(&self, machine: &MachineName, action: &FaultAction, pods: Vec<Pod>) {
        self.state()
            .hit
            .push((machine.clone(), action.clone(), pods));
    }

    /// The pods that a fault affected when it was last injected.
    pub(super) fn hit_by(&self, machine: &MachineName, action: &FaultAction) -> Vec<Pod> {
        let hit = &self.state().hit;
        let last = hit
            .iter()
            .rfind(|(on, fault, _)| on == machine && fault == action);
        last.map_or_default(|(_, _, pods)| pods.clone())
    }

    /// Whether the same fault is still active in this pod from an earlier step.
    pub(super) fn has_already(&self, pod: &Pod, action: &FaultAction) -> bool {
        let state = self.state();
        state.hit.iter().any(|(machine, fault, pods)| {
            fault.repeats(action)
                && state.faults.has(machine, fault)
                && pods
                    .iter()
                    .any(|affected| affected.metadata.uid == pod.metadata.uid)
        })
    }

    /// Records that an action is about to start on a machine. Fails if a lasting fault cannot be
    /// persisted.
    pub(super) fn begin(
        &self,
        machine: &MachineName,
        action: &FaultAction,
    ) -> Result<(), FaultError> {
        let mut state = self.state();
        if !state.faults.has(machine, action) {
            // The same action may have hit these pods before, and been reverted.
            state
                .hit
                .retain(|(on, fault, _)| (on, fault) != (machine, action));
        }
        // Persist first: an unrecorded fault could not be reverted if Quorate were killed.
        if state.faults.add(machine.clone(), action)
            && let Err(error) = self.save(&state)
        {
            state.faults.0.pop();
            return Err(FaultError::Refused(format!(
                "cannot record the fault before it is injected: {error}"
            )));
        }
        state
            .touched
            .insert(machine.clone(), (Instant::now(), true));
        Ok(())
    }

    /// Stores, with the power cut of `machine`, the `others` that it may have switched off too.
    pub(super) fn set_collateral(
        &self,
        machine: &MachineName,
        others: &[MachineName],
    ) -> Result<(), FaultError> {
        let mut state = self.state();
        for (on, fault) in &mut state.faults.0 {
            if on == machine && fault.has(&Effect::PoweredOff) {
                // Without others, the fault must equal that of its step again.
                fault.parameters = match others {
                    [] => Json::Null,
                    _ => json!({ COLLATERAL: others }),
                };
            }
        }
        let failed = |error| FaultError::Other(format!("cannot record the power cut: {error}"));
        self.save(&state).map_err(failed)
    }

    /// Returns what [`Self::set_collateral`] has stored, in this run or in a killed one.
    pub(super) fn collateral(&self, machine: &MachineName) -> Vec<MachineName> {
        let faults = self.faults();
        let lists = faults
            .on(machine)
            .map(|it| it.parameters[COLLATERAL].clone());
        let mut lists = lists.filter_map(|list| serde_json::from_value(list).ok());
        lists.next().unwrap_or_default()
    }

    /// Removes one fault from a machine after it was reverted.
    pub(super) fn forget(&self, machine: &MachineName, action: &FaultAction) {
        let mut state = self.state();
        state.faults.remove(machine, action);
        self.save_reverted(&state);
    }

    fn any(&self, machine: &MachineName, predicate: impl Fn(&FaultAction) -> bool) -> bool {
        self.state().faults.on(machine).any(predicate)
    }

    fn state(&self) -> MutexGuard<'_, TrackerState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::testing::action;

    #[test]
    fn has_missed_everywhere_requires_no_effect_on_any_machine() {
        let active = FaultTracker::default();
        let fault = &action("isolate");
        let machines = ["a", "b"].map(MachineName::from);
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
                step.iter()
                    .for_each(|machine| active.begin(machine, fault).unwrap());
            }
            assert_eq!([revert(0, missed_first), revert(1, true)], expected);
        }
    }

    #[test]
    fn in_revert_order_lists_lasting_faults_latest_first() {
        let active = FaultTracker::default();
        let [one, two] = ["master1", "master2"].map(MachineName::from);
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
    fn in_revert_order_puts_wiped_members_last() {
        let active = FaultTracker::default();
        let [one, two] = ["master1", "master2"].map(MachineName::from);
        let [kill, wipe] = ["kill", "wipe"].map(action);
        active.begin(&one, &kill).unwrap();
        active.begin(&two, &wipe).unwrap();
        assert_eq!(active.in_revert_order(), [(one, kill), (two, wipe)]);
    }

    #[test]
    fn has_already_is_true_from_injection_until_revert() {
        let active = FaultTracker::default();
        let node = MachineName::from("worker1");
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
        active.begin(&node, &first).unwrap();
        assert!(!active.has_already(&hit, &first), "a new injection");
    }

    #[test]
    fn begin_rejects_a_fault_that_cannot_be_persisted() {
        let active = FaultTracker::saved(Vec::new(), |_| Err("the disk is full".to_owned()));
        active
            .begin(&"master1".into(), &action("kill"))
            .unwrap_err();
        assert_eq!(active.in_revert_order(), []);
    }

    #[test]
    fn forget_keeps_other_faults_active() {
        let active = FaultTracker::default();
        let [one, two] = ["master1", "master2"].map(MachineName::from);
        for (machine, fault) in [
            (&one, &action("isolate")),
            (&one, &action("fill-etcd")),
            (&two, &action("isolate")),
        ] {
            active.begin(machine, fault).unwrap();
        }
        active.forget(&one, &action("isolate"));
        assert_eq!(
            active.described(),
            ["`fill-etcd master1`", "`isolate master2`"]
        );
    }

    #[test]
    fn boot_reverts_stopped_units_but_not_stopped_static_pods() {
        for starts in ["start", "reboot"].map(action) {
            let active = FaultTracker::default();
            let one = MachineName::from("master1");
            let [kubelet, etcd] = ["kubelet", "etcd"]
                .map(|service| action(&format!("stop-service: {{ service: {service} }}")));
            for fault in [&etcd, &kubelet, &starts] {
                active.begin(&one, fault).unwrap();
                active.end(&one, fault);
            }
            assert_eq!(active.in_revert_order(), [(one, etcd)]);
        }
    }

    #[test]
    fn power_changes_are_expected_only_if_a_step_caused_them() {
        let active = FaultTracker::default();
        let one = MachineName::from("master1");
        assert!(
            !active.switched_off(&one)
                && !active.paused(&one)
                && !active.touched(&one, Duration::MAX)
        );
        active.begin(&one, &action("reboot")).unwrap();
        assert!(
            active.switched_off(&one) && active.paused(&one),
            "a reboot is in progress"
        );
        active.end(&one, &action("reboot"));
        assert!(!active.switched_off(&one) && active.touched(&one, Duration::MAX));
        active.begin(&one, &action("pause")).unwrap();
        active.end(&one, &action("pause"));
        assert!(!active.switched_off(&one) && active.paused(&one));
    }
}
