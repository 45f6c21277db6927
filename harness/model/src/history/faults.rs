//! Faults over time: when each was active, and what reverted it.

use crate::event::{Event, What};
use crate::model::State;
use crate::model::Verb;

/// A fault that a step injected. Times are in seconds since the start of the run.
#[derive(Debug, Clone)]
pub struct ActiveFault {
    /// The fault. This can also be a revert that found no active fault.
    pub verb: Verb,
    pub machine: String,
    /// When it began.
    pub begun: f64,
    /// When its effect was confirmed.
    pub confirmed: f64,
    /// The output that confirms it.
    pub proof: String,
    /// When it ended. `None` while it is active.
    pub over: Option<f64>,
    /// When the step that ended it was done. For a machine that boots, this is later than `over`.
    pub restored: Option<f64>,
}

/// Adds a step that acted on a machine.
pub(super) fn apply(faults: &mut Vec<ActiveFault>, event: &Event) {
    let What::Fault {
        verb,
        machine,
        reverted,
        proof,
        ..
    } = &event.what
    else {
        return;
    };
    for ended in reverted {
        if let Some(fault) = faults
            .iter_mut()
            .rfind(|fault| fault.machine == *machine && fault.verb == *ended)
        {
            fault.over.get_or_insert(event.at);
            fault.restored.get_or_insert(event.at);
        }
    }
    if verb.reverts() && !reverted.is_empty() {
        return;
    }
    let over = (!verb.lasts()).then_some(event.at);
    let verb = verb.clone();
    let machine = machine.clone();
    let proof = proof.clone();
    faults.push(ActiveFault {
        verb,
        machine,
        begun: event.began(),
        confirmed: event.at,
        proof,
        over,
        restored: over,
    });
}

/// A machine that runs again is no longer off or paused, even if the step that starts it takes
/// longer or fails.
pub(super) fn machine_is(faults: &mut [ActiveFault], machine: &str, state: State, since: f64) {
    if state != State::Running {
        return;
    }
    let off = |fault: &&mut ActiveFault| {
        fault.verb.halts()
            && fault.machine == machine
            && fault.begun < since
            && fault.over.is_none()
    };
    faults
        .iter_mut()
        .filter(off)
        .for_each(|fault| fault.over = Some(since));
}
