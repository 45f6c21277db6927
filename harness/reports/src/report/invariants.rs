//! The result of each invariant, in words. All numbers are the engine's.

use quorate_model::event::{Exclusion, InvariantOutcome};
use quorate_model::text::time;

use super::summary::{Always, Summary};

impl Always {
    /// Its outcome, as reports label it.
    pub(super) fn label(&self) -> &'static str {
        match self.result.outcome {
            InvariantOutcome::Inconclusive => "inconclusive",
            InvariantOutcome::Violated => "violated",
            InvariantOutcome::Held => "held",
        }
    }

    /// What must hold, its number, and all that did not count.
    pub(super) fn describe(&self) -> String {
        let result = &self.result;
        let mut parts = Vec::from_iter(result.measurement.as_ref().map(ToString::to_string));
        if parts.is_empty() || result.outcome == InvariantOutcome::Inconclusive {
            parts.extend(result.reason.clone());
        }
        if !result.excluded.is_empty() {
            parts.push(format!("left out {}", excluded(&result.excluded)));
        }
        if !result.unobserved.is_zero() {
            parts.push(format!("no evidence for up to {}", time(result.unobserved)));
        }
        if parts.is_empty() {
            return self.invariant.clone();
        }
        format!("{}: {}", self.invariant, parts.join("; "))
    }
}

/// Names machines together if the same was left out on each.
fn excluded(all: &[Exclusion]) -> String {
    let mut all = all.to_vec();
    all.sort_by(|one, other| one.why.cmp(&other.why));
    let groups = all
        .chunk_by(|one, other| one.why == other.why && time(one.duration) == time(other.duration));
    let parts = groups.map(|group| {
        let Exclusion { why, duration, .. } = &group[0];
        let machines: Vec<&str> = group
            .iter()
            .filter_map(|it| it.machine.as_deref())
            .collect();
        match machines.as_slice() {
            [] => format!("{} {why}", time(*duration)),
            _ => format!("{} on {} {why}", time(*duration), machines.join(", ")),
        }
    });
    parts.collect::<Vec<_>>().join(", and ")
}

impl Summary {
    /// A line for each invariant.
    pub(super) fn results(&self) -> Vec<String> {
        self.always
            .iter()
            .map(|it| format!("{}: {}", it.label(), it.describe()))
            .collect()
    }

    /// The invariant that the reason for the verdict is about.
    pub fn decisive_invariant(&self) -> Option<&Always> {
        self.always.get(self.failure.as_ref()?.invariant?)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use std::path::Path;

    use quorate_model::event::{EventKind, InvariantResult, Measurement, Unit};
    use quorate_model::history::Log;

    use super::*;
    use crate::report::{html, junit, markdown, testing, text};

    #[test]
    fn every_report_of_a_passed_run_has_the_number_and_what_did_not_count() {
        let mut events = testing::passed();
        let result = InvariantResult {
            outcome: InvariantOutcome::Held,
            measurement: Some(Measurement {
                name: "longest pause".to_owned(),
                unit: Unit::Seconds,
                value: 6.9,
                threshold: 8.0,
                is_truncated: false,
            }),
            excluded: vec![Exclusion {
                machine: Some("worker1".to_owned()),
                why: "while cut off".to_owned(),
                duration: Duration::from_secs(20),
            }],
            unobserved: Duration::from_secs(3),
            ..InvariantResult::default()
        };
        let mut evaluated = events.last().unwrap().clone();
        evaluated.what = EventKind::Evaluated {
            index: 0,
            invariant: String::new(),
            result,
        };
        events.push(evaluated);
        let mut xml = Vec::new();
        junit::write(&[(&Summary::of(&events), Path::new("x"))], &mut xml).unwrap();
        let log = Log { events };
        let expected = "longest pause 6.9 s (threshold 8s); left out 20.0 s on worker1 while cut off; no evidence for up to 3.0 s";
        for report in [
            text::report(&log, None, None).join("\n"),
            markdown::markdown(&log, None),
            html::html(&log).unwrap(),
            String::from_utf8(xml).unwrap(),
        ] {
            assert!(report.contains(expected), "{report}");
        }
    }
}
