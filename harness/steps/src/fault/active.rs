//! Tracks active faults, to revert them at the end of a run and to recognize changes that no step
//! caused.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::Pod;
use quorate_model::{FaultAction, MachineName};

use super::error::FaultError;
use super::registry::FaultActionExt;
use super::rules::{conflict, inverse, is_repetition, is_selected, reverts};
use super::tools::OtherFaults;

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
        let lasts = inverse(verb).is_some();
        if lasts {
            self.0.push((machine, verb.clone()));
        }
        lasts
    }

    /// Removes the faults that a step reverts, and returns them.
    pub fn revert(&mut self, machine: &Name, verb: &FaultAction) -> Vec<FaultAction> {
        let reverted = self
            .0
            .extract_if(.., |(on, fault)| on == machine && reverts(verb, fault));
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
        let mut faults: Vec<_> = self.0.iter().rev().collect();
        faults.retain(|(machine, fault)| on.contains(machine) && is_selected(fault, only));
        faults.sort_by_key(|(_, fault)| *fault == FaultAction::Wipe);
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

    /// The fault that prevents a step from acting on a machine, if there is one.
    pub(crate) fn conflict(&self, machine: &Name, next: &FaultAction) -> Option<&FaultAction> {
        self.on(machine).find(|fault| conflict(fault, next))
    }

    /// The faults of a machine that a step is meant to revert.
    pub(crate) fn awaiting(
        &self,
        machine: &Name,
        verb: &FaultAction,
    ) -> impl DoubleEndedIterator<Item = &FaultAction> {
        self.on(machine)
            .filter(move |fault| inverse(fault).as_ref() == Some(verb))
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
    /// What the look-ups of each fault have found since its injection.
    found: Vec<(MachineName, FaultAction, BTreeSet<String>)>,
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
        known
            .found
            .retain(|(on, fault, _)| on != machine || fault != verb);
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

    /// Adds what a look-up of a fault has found, and returns all that it has found so far.
    pub(super) fn add_found(
        &self,
        machine: &MachineName,
        verb: &FaultAction,
        new: Vec<String>,
    ) -> BTreeSet<String> {
        let found = &mut self.known().found;
        let earlier = found.extract_if(.., |(on, fault, _)| on == machine && fault == verb);
        let all: BTreeSet<String> = earlier.flat_map(|(_, _, all)| all).chain(new).collect();
        found.push((machine.clone(), verb.clone(), all.clone()));
        all
    }

    /// The active faults in words, in the order in which they were injected.
    #[cfg(test)]
    pub(super) fn described(&self) -> Vec<String> {
        self.known()
            .faults
            .0
            .iter()
            .map(|(machine, verb)| format!("`{}`", super::rules::describe(verb, machine)))
            .collect()
    }

    /// Whether a step is acting on a machine, or has done so in the last `within`.
    pub fn touched(&self, machine: &MachineName, within: Duration) -> bool {
        self.known()
            .touched
            .get(machine)
            .is_some_and(|(at, acts)| *acts || at.elapsed() < within)
    }

    /// Whether there is no active fault, and no step has acted on any machine in the last `within`.
    pub fn quiet(&self, within: Duration) -> bool {
        let known = self.known();
        known.faults.0.is_empty()
            && known
                .touched
                .values()
                .all(|(at, acts)| !acts && at.elapsed() >= within)
    }

    /// Whether a step switched a machine off, or may be doing so.
    pub fn switched_off(&self, machine: &MachineName) -> bool {
        self.touched(machine, Duration::ZERO)
            || self.any(machine, |verb| {
                matches!(verb, FaultAction::Kill | FaultAction::Stop)
            })
    }

    /// Whether a step paused a machine, or may be doing so.
    pub fn paused(&self, machine: &MachineName) -> bool {
        self.touched(machine, Duration::ZERO)
            || self.any(machine, |verb| matches!(verb, FaultAction::Pause))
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

    /// Whether a machine has an active fault.
    pub fn has_fault(&self, machine: &MachineName) -> bool {
        self.any(machine, |_| true)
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

    /// The active fault that prevents a step from acting on a machine, if there is one.
    pub(super) fn conflict(
        &self,
        machine: &MachineName,
        next: &FaultAction,
    ) -> Option<FaultAction> {
        self.known().faults.conflict(machine, next).cloned()
    }

    /// The active faults of a machine that this step reverts, the latest first.
    pub(super) fn awaiting(&self, machine: &MachineName, verb: &FaultAction) -> Vec<FaultAction> {
        self.known()
            .faults
            .awaiting(machine, verb)
            .rev()
            .cloned()
            .collect()
    }

    /// The steps that revert all active faults, latest fault first, without duplicates. Machines
    /// with a wiped member come last, because etcd accepts a new member only if all others are
    /// running.
    pub(super) fn inverses(&self) -> Vec<(MachineName, FaultAction)> {
        let mut inverses: Vec<(MachineName, FaultAction)> = Vec::new();
        for (machine, verb) in self.known().faults.0.iter().rev() {
            if let Some(inverse) = inverse(verb).map(|inverse| (machine.clone(), inverse))
                && !inverses.contains(&inverse)
            {
                inverses.push(inverse);
            }
        }
        inverses.sort_by_key(|(machine, _)| self.wiped(machine));
        inverses
    }

    fn any(&self, machine: &MachineName, is_meant: impl Fn(&FaultAction) -> bool) -> bool {
        self.known().faults.on(machine).any(is_meant)
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl OtherFaults for FaultTracker {
    fn lacks_etcd(&self, machine: &MachineName) -> bool {
        self.any(machine, FaultActionExt::takes_etcd)
    }

    fn is_down(&self, machine: &MachineName) -> bool {
        self.any(machine, |fault| {
            matches!(
                fault,
                FaultAction::Kill | FaultAction::Stop | FaultAction::Pause
            )
        })
    }

    fn wiped(&self, machine: &MachineName) -> bool {
        self.any(machine, |fault| *fault == FaultAction::Wipe)
    }

    fn remember_hit(&self, machine: &MachineName, verb: &FaultAction, pods: Vec<Pod>) {
        self.known().hit.push((machine.clone(), verb.clone(), pods));
    }

    fn hit_by(&self, machine: &MachineName, verb: &FaultAction) -> Vec<Pod> {
        let hit = &self.known().hit;
        let last = hit.iter().rfind(|(on, it, _)| on == machine && it == verb);
        last.map(|(_, _, pods)| pods.clone()).unwrap_or_default()
    }

    fn has_already(&self, pod: &Pod, verb: &FaultAction) -> bool {
        let known = self.known();
        known.hit.iter().any(|(machine, fault, pods)| {
            is_repetition(fault, verb)
                && known.faults.has(machine, fault)
                && pods.iter().any(|it| it.metadata.uid == pod.metadata.uid)
        })
    }

    fn begin(&self, machine: &MachineName, verb: &FaultAction) -> Result<(), FaultError> {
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

    fn forget(&self, machine: &MachineName, verb: &FaultAction) {
        let mut known = self.known();
        known.faults.remove(machine, verb);
        self.save_reverted(&known);
    }
}

#[cfg(test)]
mod tests {
    use quorate_model::{Selector, Service};

    use super::*;

    #[test]
    fn a_fault_has_missed_only_if_it_had_no_effect_on_any_machine_of_its_step() {
        let active = FaultTracker::default();
        let fault = &FaultAction::Isolate;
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
    fn active_faults_are_reverted_once_and_the_latest_first() {
        let active = FaultTracker::default();
        let [one, two] = ["master1", "master2"].map(|name| MachineName(name.to_owned()));
        let stop = FaultAction::StopService {
            service: Service::Etcd,
        };
        for (machine, verb) in [
            (&one, &stop),
            (&one, &FaultAction::Kill),
            (&two, &FaultAction::Pause),
            (&two, &FaultAction::Reboot),
        ] {
            active.begin(machine, verb).unwrap();
            active.end(machine, verb);
        }
        let expected = [
            (two.clone(), FaultAction::Resume),
            (one.clone(), FaultAction::Start),
            (
                one.clone(),
                FaultAction::StartService {
                    service: Service::Etcd,
                },
            ),
        ];
        assert_eq!(active.inverses(), expected);

        assert_eq!(active.conflict(&one, &FaultAction::Isolate), None);
        active.begin(&two, &FaultAction::Isolate).unwrap();
        active.begin(&two, &FaultAction::Wipe).unwrap();
        assert_eq!(
            active.awaiting(&two, &FaultAction::Restore),
            [FaultAction::Wipe, FaultAction::Isolate]
        );
        assert_eq!(
            active.conflict(&two, &FaultAction::Kill),
            Some(FaultAction::Isolate)
        );
        assert!(
            active
                .inverses()
                .contains(&(two.clone(), FaultAction::Restore))
        );
        active.forget(&two, &FaultAction::Wipe);
        active.forget(&two, &FaultAction::Isolate);

        active.end(&two, &FaultAction::Resume);
        assert!(active.has_fault(&one) && !active.has_fault(&two));
        active.begin(&one, &FaultAction::Kill).unwrap();
        assert_eq!(active.inverses(), expected[1..]);
    }

    #[test]
    fn a_wiped_member_is_replaced_after_the_other_members_are_back() {
        let active = FaultTracker::default();
        let [one, two] = ["master1", "master2"].map(|name| MachineName(name.to_owned()));
        active.begin(&one, &FaultAction::Kill).unwrap();
        active.begin(&two, &FaultAction::Wipe).unwrap();
        assert_eq!(
            active.inverses(),
            [(one, FaultAction::Start), (two, FaultAction::Restore)]
        );
    }

    #[test]
    fn a_pod_has_a_fault_from_its_hit_until_the_revert() {
        let active = FaultTracker::default();
        let node = MachineName("worker1".to_owned());
        let isolate = FaultAction::InPods {
            pods: Selector {
                labels: "role=primary".to_owned(),
                namespace: None,
            },
            fault: FaultAction::Isolate.into(),
            injected_by: None,
        };
        let [first, second] = [1, 2].map(|step| isolate.in_step(step));
        let [hit, other] = ["a", "b"].map(|uid| {
            let mut pod = Pod::default();
            pod.metadata.uid = Some(uid.to_owned());
            pod
        });
        active.begin(&node, &first).unwrap();
        active.remember_hit(&node, &first, vec![hit.clone()]);
        assert_eq!(active.conflict(&node, &second), None);
        assert!(active.has_already(&hit, &second) && !active.has_already(&other, &second));
        active.forget(&node, &first);
        assert!(!active.has_already(&hit, &second));
    }

    #[test]
    fn a_fault_that_cannot_be_recorded_is_not_active() {
        let active = FaultTracker::saved(Vec::new(), |_| Err("the disk is full".to_owned()));
        active
            .begin(&MachineName("master1".to_owned()), &FaultAction::Kill)
            .unwrap_err();
        assert_eq!(active.inverses(), []);
    }

    #[test]
    fn a_fault_that_is_reverted_alone_leaves_all_others_active() {
        let active = FaultTracker::default();
        let [one, two] = ["master1", "master2"].map(|name| MachineName(name.to_owned()));
        for (machine, verb) in [
            (&one, &FaultAction::Isolate),
            (&one, &FaultAction::FillEtcd),
            (&two, &FaultAction::Isolate),
        ] {
            active.begin(machine, verb).unwrap();
        }
        active.forget(&one, &FaultAction::Isolate);
        assert_eq!(
            active.described(),
            ["`fill-etcd master1`", "`isolate master2`"]
        );
    }

    #[test]
    fn a_machine_that_boots_starts_its_units_but_not_its_stopped_static_pods() {
        for starts in [FaultAction::Start, FaultAction::Reboot] {
            let active = FaultTracker::default();
            let one = MachineName("master1".to_owned());
            let [kubelet, etcd] = [Service::Kubelet, Service::Etcd]
                .map(|service| FaultAction::StopService { service });
            for verb in [&etcd, &kubelet, &starts] {
                active.begin(&one, verb).unwrap();
                active.end(&one, verb);
            }
            assert_eq!(
                active.awaiting(
                    &one,
                    &FaultAction::StartService {
                        service: Service::Kubelet
                    }
                ),
                []
            );
            assert_eq!(
                active.inverses(),
                [(
                    one,
                    FaultAction::StartService {
                        service: Service::Etcd
                    }
                )]
            );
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
        active.begin(&one, &FaultAction::Reboot).unwrap();
        assert!(
            active.switched_off(&one) && active.paused(&one),
            "a reboot is under way"
        );
        active.end(&one, &FaultAction::Reboot);
        assert!(!active.switched_off(&one) && active.touched(&one, Duration::MAX));
        active.begin(&one, &FaultAction::Pause).unwrap();
        active.end(&one, &FaultAction::Pause);
        assert!(!active.switched_off(&one) && active.paused(&one));
    }
}
