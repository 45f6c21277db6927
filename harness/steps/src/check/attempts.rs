//! Shared logic of the active checks that send requests from pods (`dns` and `pods`). A failed
//! request is ignored if one of its machines or pods was stopped during the probe.

use std::ops::Range;

use quorate_model::history::History;
use quorate_model::{Effect, Evaluation, MachineName, Moment, Obstacle, PodName, Unknown};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::definition::{CheckSpec, ProbeOutcome, latest_probe};

/// The result of the requests from one pod to one destination.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Attempt {
    /// The machines that must be running for the requests to succeed.
    pub(super) machines: Vec<MachineName>,
    /// The pods that must not be paused.
    pub(super) pods: Vec<PodName>,
    pub(super) evaluation: Evaluation,
}

impl Attempt {
    fn was_stopped(&self, time: &Range<Moment>, history: &History) -> bool {
        let is_off = |machine: &MachineName| {
            history.is_halting(machine)
                || history.off_periods(machine).overlaps(time.start, time.end)
        };
        let is_paused = history.injected_faults().any(|fault| {
            fault.action.has(&Effect::PodsFrozen)
                && fault.pods.keys().any(|pod| self.pods.contains(pod))
                && fault.begun <= time.end
                && time.start <= fault.confirmed
        });
        is_paused || self.machines.iter().any(is_off)
    }
}

/// Builds the outcome of a probe on `machines`. Only unsuccessful attempts are recorded.
pub(super) fn record(machines: &[&MachineName], mut attempts: Vec<Attempt>) -> ProbeOutcome {
    attempts.retain(|attempt| attempt.evaluation != Evaluation::True);
    let evaluation = Evaluation::all(attempts.iter().map(|attempt| attempt.evaluation.clone()));
    ProbeOutcome::with_details(
        evaluation,
        json!({ "machines": machines, "failed": attempts }),
    )
}

/// Evaluates the latest probe, ignoring attempts whose machines or pods were stopped while it ran.
pub(super) fn evaluate(
    check: &CheckSpec<'_>,
    history: &History,
    since: Moment,
) -> Result<Evaluation, Unknown> {
    let tested = latest_probe(check, history, since)?;
    let Some(probe) = check.last_probe(history) else {
        return Ok(tested);
    };
    let mut failed = Vec::<Attempt>::deserialize(&probe.found["failed"]).unwrap_or_default();
    let all = failed.len();
    failed.retain(|attempt| !attempt.was_stopped(&(probe.began..probe.at), history));
    Ok(match failed.len() {
        counted if counted == all => tested,
        _ => match Evaluation::all(failed.into_iter().map(|attempt| attempt.evaluation)) {
            // The remaining attempts may be too few to prove that the check is true.
            Evaluation::True => Evaluation::unknown(
                Obstacle::TooEarly,
                "a machine or a pod was stopped during the test",
            ),
            rest => rest,
        },
    })
}

#[cfg(test)]
mod tests {
    use quorate_model::event::{EventKind, ProbeResult};

    use super::*;
    use crate::check::tests::history_builder::HistoryBuilder;
    use crate::fault::testing::action;

    /// Returns true if the check fails after a probe from 20 s to 24 s in which master1 could not
    /// reach master2.
    fn has_failed(builder: HistoryBuilder) -> bool {
        let attempt = Attempt {
            machines: vec!["master1".into(), "master2".into()],
            pods: Vec::new(),
            evaluation: Evaluation::fails("no answer"),
        };
        let outcome = record(&[], vec![attempt]);
        let probe = ProbeResult {
            id: "pods".to_owned(),
            check: "connected".to_owned(),
            began: Moment::from_secs(20.0),
            evaluation: outcome.evaluation,
            found: outcome.details,
        };
        let history = builder.add(24.0, EventKind::ProbeResult(probe)).0;
        let spec = CheckSpec {
            probe_id: Some("pods".to_owned()),
            ..CheckSpec::default()
        };
        matches!(
            evaluate(&spec, &history, Moment::START),
            Ok(Evaluation::False(_))
        )
    }

    #[test]
    fn evaluate_ignores_attempts_on_stopped_machines() {
        for (action, machine, counts) in [
            (action("pause"), "master2", false),
            (action("pause"), "master3", true),
            (action("isolate"), "master2", true),
        ] {
            let began = EventKind::InjectionBegan {
                machines: vec![machine.into()],
                pods_on: Vec::new(),
                halts: action.halts(),
            };
            assert_eq!(
                has_failed(HistoryBuilder::healthy().add(21.0, began)),
                counts
            );
            assert_eq!(
                has_failed(HistoryBuilder::healthy().fault(21.0, 22.0, action, machine)),
                counts
            );
        }
    }
}
