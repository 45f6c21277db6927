//! Finds the context of a failure in the events: the faults or restarts that preceded it, and the
//! containers that kept crashing. All other causes come from `quorate_diagnosis`.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use quorate_diagnosis::logs::condense;
use quorate_model::Moment;
use quorate_model::event::{Crash, Event, EventKind, Verdict};

use super::span::FaultSummary;
use super::summary::Summary;

/// How many crashes are shown besides the cause.
const CRASHES: usize = 2;
/// How far apart two clocks may date the same moment. Some count only whole seconds.
const SLACK: Duration = Duration::from_secs(2);
/// How long a fault explains that a service does not run, if nobody knows when the
/// service was started.
const AFTERMATH: Duration = Duration::from_secs(30);

/// The circumstances of a failure.
pub(super) struct Context<'a> {
    pub(super) events: &'a [Event],
    pub(super) summary: &'a Summary,
    /// When it was noticed.
    pub(super) at: Moment,
    /// When it began, if it is the violation of an invariant that lasted for some time.
    pub(super) begun: Option<Moment>,
    /// Whether an invariant was violated.
    pub(super) violated: bool,
    /// Whether the cluster did not come up.
    pub(super) in_bring_up: bool,
    /// The machines that the failure is about.
    pub(super) machines: BTreeSet<&'a str>,
    /// The names of all that the failure is about.
    pub(super) names: BTreeSet<String>,
}

/// What a failure followed.
pub(super) enum Cause<'a> {
    Crash(CrashedContainer<'a>),
    /// Faults or restarts, in words.
    Steps(String),
}

/// A crash, with the life of its container.
#[derive(Clone, Copy)]
pub(super) struct CrashedContainer<'a> {
    pub(super) crash: &'a Crash,
    started: Moment,
    pub(super) ended: Moment,
}

impl CrashedContainer<'_> {
    /// Whether the fault was active while the container ran.
    fn ran_during(&self, fault: &FaultSummary) -> bool {
        fault.begun <= self.ended + SLACK && fault.over.is_none_or(|over| over > self.started)
    }

    /// Whether the container ran when the fault hit its machine.
    fn was_hit_by(&self, fault: &FaultSummary) -> bool {
        fault.machine == self.crash.machine
            && (self.started..=self.ended + SLACK).contains(&fault.begun)
    }

    /// Whether the fault may be why the container crashed. Only etcd and kubelet keep running
    /// whatever happens to other machines.
    fn is_explained_by(&self, fault: &FaultSummary) -> bool {
        self.ran_during(fault)
            && (fault.machine == self.crash.machine || !self.needs_no_other_machine())
    }

    fn needs_no_other_machine(&self) -> bool {
        self.crash.pod.is_none() && ["etcd", "kubelet"].contains(&self.crash.name.as_str())
    }
}

impl<'a> Context<'a> {
    /// What the failure followed, if the events show that.
    pub(super) fn cause(&self) -> Option<Cause<'a>> {
        let crash = || {
            self.crashes()
                .into_iter()
                .find(|crashed| self.is_caused_by(crashed))
                .map(Cause::Crash)
        };
        match self.summary.verdict {
            Verdict::Error => crash(),
            // A service crashes while one that it needs is restarted, so restarts come first.
            Verdict::Failed => match self.restarts() {
                Some(restarts) => Some(Cause::Steps(self.active_faults().unwrap_or(restarts))),
                None => crash().or_else(|| {
                    self.active_faults()
                        .or_else(|| self.latest_fault())
                        .map(Cause::Steps)
                }),
            },
            Verdict::Passed | Verdict::Interrupted => None,
        }
    }

    /// The containers that kept crashing while the cluster failed, except for the cause and for
    /// other copies of it.
    pub(super) fn other_crashes(&self, cause: Option<&Crash>) -> Vec<String> {
        if self.summary.verdict != Verdict::Failed {
            return Vec::new();
        }
        let mut shown: BTreeSet<&str> = cause.iter().map(|crash| crash.name.as_str()).collect();
        let crashes = self
            .crashes()
            .into_iter()
            .filter(|crashed| shown.insert(&crashed.crash.name));
        crashes
            .take(CRASHES)
            .map(|crashed| condense(&crashed.crash.to_string()))
            .collect()
    }

    /// Whether the failure names an object. The names of pods begin with the name of their
    /// workload.
    pub(super) fn names(&self, object: &str) -> bool {
        self.names.iter().any(|name| {
            object
                .strip_prefix(name.as_str())
                .is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
        })
    }

    /// What kept crashing at the time of the failure, the most suspicious first.
    fn crashes(&self) -> Vec<CrashedContainer<'a>> {
        // Earlier crashes belong to a cluster that was replaced. Lost writes are found only after the steps.
        let ended = self.summary.window.map(|it| it.steps_ended);
        let since = ended.map_or(self.at, |it| it.min(self.at));
        let found = self
            .events
            .iter()
            .filter(|event| event.at >= since)
            .filter_map(|event| {
                let EventKind::Crash(crash) = &event.what else {
                    return None;
                };
                let in_run = |time: Timestamp| event.at - event.wall.duration_since(time);
                let ended = in_run(crash.since);
                Some(CrashedContainer {
                    crash,
                    started: crash.started.map_or(ended - AFTERMATH, in_run),
                    ended,
                })
            });
        let first_step = self
            .summary
            .steps
            .first()
            .and_then(|step| step.start)
            .unwrap_or_default();
        let keeps_crashing = |crashed: &CrashedContainer<'_>| {
            // Before the first step, the health check has seen the control plane run.
            let has_recovered = crashed.crash.pod.is_none() && crashed.ended < first_step;
            !has_recovered
                && crashed.crash.restarts != Some(0)
                && !self.injected().any(|fault| crashed.was_hit_by(fault))
        };
        let mut crashes: Vec<CrashedContainer<'a>> = found
            .filter(|it| self.in_bring_up || keeps_crashing(it))
            .collect();
        crashes.sort_by_key(|crashed| {
            let Crash { machine, pod, .. } = crashed.crash;
            let is_named = pod.as_deref().is_some_and(|pod| self.names(pod));
            (
                pod.is_some(),
                !is_named,
                !crashed.needs_no_other_machine(),
                !self.machines.contains(machine.as_str()),
            )
        });
        crashes
    }

    /// Whether the failure is about what has crashed, and no fault explains the crash.
    fn is_caused_by(&self, crashed: &CrashedContainer<'_>) -> bool {
        let is_related = match &crashed.crash.pod {
            Some(pod) => self.names(pod),
            None if self.summary.verdict == Verdict::Error => self.in_bring_up,
            None => {
                self.machines.is_empty() || self.machines.contains(crashed.crash.machine.as_str())
            }
        };
        is_related && !self.injected().any(|fault| crashed.is_explained_by(fault))
    }

    /// The faults that were injected before the failure was noticed.
    fn injected(&self) -> impl DoubleEndedIterator<Item = &'a FaultSummary> {
        self.summary
            .faults
            .iter()
            .filter(|fault| !fault.reverts && fault.begun <= self.at)
    }

    /// The faults that were injected before the failure began.
    fn suspects(&self) -> impl DoubleEndedIterator<Item = &'a FaultSummary> {
        self.injected()
            .filter(|fault| self.begun.is_none_or(|begun| fault.begun <= begun + SLACK))
    }

    /// The faults that were active when the failure was noticed.
    fn active(&self) -> Vec<&'a FaultSummary> {
        self.suspects()
            .filter(|fault| fault.over.is_none_or(|over| over > self.at))
            .collect()
    }

    fn active_faults(&self) -> Option<String> {
        let active = self.active();
        let steps = active.chunk_by(|one, other| one.step == other.step);
        let steps: Vec<String> = steps.map(|faults| self.describe(faults)).collect();
        (!steps.is_empty()).then(|| steps.join("; "))
    }

    /// The faults of the last step that injected any before the failure began.
    fn latest_fault(&self) -> Option<String> {
        let step = self.suspects().next_back()?.step;
        let faults: Vec<_> = self.suspects().filter(|fault| fault.step == step).collect();
        Some(self.describe(&faults))
    }

    /// The restarts that were under way when an invariant was violated.
    fn restarts(&self) -> Option<String> {
        self.summary
            .steps
            .iter()
            .filter(|_| self.violated)
            .find_map(|step| {
                let in_flight = step
                    .restarts
                    .iter()
                    .filter(|restart| (restart.start..restart.end).contains(&self.at));
                let names = in_flight
                    .map(ToString::to_string)
                    .collect::<Vec<_>>()
                    .join(" and ");
                (!names.is_empty()).then(|| format!("restart of {names} (step {})", step.step + 1))
            })
    }

    /// The faults of one step, as they were at the time of the failure.
    fn describe(&self, faults: &[&FaultSummary]) -> String {
        let fault = faults[0];
        // The title of a step names all its machines.
        let step = self
            .summary
            .steps
            .iter()
            .find(|step| fault.step == Some(step.step) && faults.len() > 1);
        let title = step.map_or(&fault.title, |step| &step.title);
        let (state, since) = match fault.over {
            Some(over) if over <= self.at => ("ended at", over),
            _ => ("active since", fault.begun),
        };
        format!(
            "{title} (step {}, {state} {})",
            fault.step.unwrap_or_default() + 1,
            self.summary.clock().show(since)
        )
    }
}

#[cfg(test)]
mod tests;
