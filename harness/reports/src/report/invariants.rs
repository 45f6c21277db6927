//! The result of each invariant, in words. All numbers are the engine's.

use super::summary::{Always, Summary};
use super::words::time;
use crate::event::{InvariantOutcome, LeftOut};

impl Always {
    /// Its outcome, as reports label it.
    pub(crate) fn label(&self) -> &'static str {
        match self.result.outcome {
            InvariantOutcome::NotJudged => "not judged",
            outcome => outcome.as_str(),
        }
    }

    /// What must hold, its number, and all that did not count.
    pub(crate) fn sentence(&self) -> String {
        let result = &self.result;
        let mut parts = Vec::from_iter(result.measurement.as_ref().map(ToString::to_string));
        if parts.is_empty() || result.outcome == InvariantOutcome::NotJudged {
            parts.extend(result.reason.clone());
        }
        if !result.left_out.is_empty() {
            parts.push(format!("left out {}", left_out(&result.left_out)));
        }
        if result.unseen > 0.0 {
            parts.push(format!("no evidence for up to {}", time(result.unseen)));
        }
        if parts.is_empty() {
            return self.invariant.clone();
        }
        format!("{}: {}", self.invariant, parts.join("; "))
    }
}

/// Names machines together if the same was left out on each.
fn left_out(all: &[LeftOut]) -> String {
    let mut all = all.to_vec();
    all.sort_by(|one, other| one.why.cmp(&other.why));
    let groups =
        all.chunk_by(|one, other| one.why == other.why && time(one.seconds) == time(other.seconds));
    let parts = groups.map(|group| {
        let LeftOut { why, seconds, .. } = &group[0];
        let machines: Vec<&str> = group
            .iter()
            .filter_map(|it| it.machine.as_deref())
            .collect();
        match machines.as_slice() {
            [] => format!("{} {why}", time(*seconds)),
            _ => format!("{} on {} {why}", time(*seconds), machines.join(", ")),
        }
    });
    parts.collect::<Vec<_>>().join(", and ")
}

impl Summary {
    /// The invariant that the reason for the verdict is about.
    pub(crate) fn decisive_invariant(&self) -> Option<&Always> {
        self.always.iter().find(|always| {
            let reason = always.result.reason.as_ref();
            reason.is_some_and(|it| {
                *it == self.reason
                    || self
                        .reason
                        .ends_with(&format!("`{}`: {it}", always.invariant))
            })
        })
    }
}
