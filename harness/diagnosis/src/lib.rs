//! Predicts what a machine failure would break, and explains why a run failed.
//!
//! [`predict`](mod@predict) applies rules to a snapshot of a healthy cluster. [`diagnose`] applies
//! the same rules to the state before the fault and keeps the predictions that the run confirmed.
//! It then adds causes that are visible only after the fault (see `platform` and `workloads`). If
//! several components are broken, only the one that the others depend on is reported. Failed requests
//! to a site are explained first, by following their `path`.
//!
//! All functions are pure, and a diagnosis never changes a verdict.
//!
//! This crate is internal to Quorate and has no stable API. To write tests, use the `quorate`
//! crate.

mod blockers;
mod case;
mod component;
mod confirmed;
mod data;
mod disruption;
mod eviction;
mod finding;
mod graph;
pub mod logs;
mod observed;
mod path;
mod platform;
pub mod predict;
mod remedy;
mod requests;
mod role;
mod rule;
mod stalls;
mod stops;
#[cfg(test)]
mod tests;
mod text;
mod weaknesses;
mod workloads;

use quorate_model::SymptomKind;
use quorate_model::history::History;
use quorate_model::{Moment, Symptom};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::case::Case;
pub use self::disruption::{Disruption, DisruptionPhase, Wait};
pub use self::finding::{Finding, FindingKind};
pub use self::path::{Hop, RequestPath, explain_outage};
use self::predict::Component;
pub use self::stops::{Recovery, Stop, stops};
use self::text::{describe, list};
pub use self::weaknesses::weaknesses;

/// The maximum number of findings in a diagnosis, and of differing settings quoted with them.
const MAX_FINDINGS: usize = 3;

/// A platform finding and the component that it affects.
type Cause = (Component, Finding);

/// The explanation of a failure.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case")]
pub struct Diagnosis {
    /// The causes that the observations support. May be empty.
    pub findings: Vec<Finding>,
    /// Unusual observations, most relevant first. Empty if a finding has a fix.
    pub clues: Vec<String>,
    /// The observations that could not be collected, each with the reason.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub not_collected: Vec<String>,
}

impl Diagnosis {
    /// Whether any finding has a fix.
    pub fn has_remedy(&self) -> bool {
        self.findings.iter().any(|finding| finding.fix.is_some())
    }

    /// Returns the findings, clues and missing observations as `(label, text)` lines.
    pub fn lines(&self) -> Vec<(&'static str, String)> {
        let mut lines: Vec<_> = self
            .findings
            .iter()
            .flat_map(|finding| finding.lines("cause"))
            .collect();
        lines.extend(self.clues.iter().map(|clue| ("evidence", clue.clone())));
        if lines.is_empty() {
            lines.push(("cause", "no cause found".to_owned()));
        }
        lines.extend(
            self.not_collected
                .iter()
                .map(|gap| ("evidence", format!("not collected: {gap}"))),
        );
        lines
    }
}

/// Looks for the cause of a failure that was detected at `at`. If `symptom` is `None`, any broken
/// component is reported. `history` ends at the failure. `measured` continues for as long as requests
/// were measured, so that an outage is explained in full.
pub fn diagnose(
    history: &History,
    measured: &History,
    symptom: Option<&Symptom>,
    at: Moment,
) -> Diagnosis {
    let mut case = Case::new(history, symptom, at);
    case.needed_services = path::needed_services(&case);
    let mut diagnosis = Diagnosis {
        findings: causes(&case, measured),
        ..Diagnosis::default()
    };
    // The clients of one application often share a cause.
    diagnosis
        .findings
        .dedup_by(|later, earlier| later.cause == earlier.cause);
    diagnosis.findings.truncate(MAX_FINDINGS);
    if !diagnosis.has_remedy() {
        let differences = case.before.differences.iter().take(MAX_FINDINGS);
        diagnosis.clues = path::clue(&case)
            .into_iter()
            .chain(data::timing(history).filter(|_| case.symptom_is(&[SymptomKind::DataLost])))
            .chain(differences.map(describe))
            .chain(logs::unusual(&case, path::pods_on_path(&case).as_deref()))
            .collect();
        diagnosis.not_collected = gaps(&case);
    }
    diagnosis
}

fn causes(case: &Case<'_>, measured: &History) -> Vec<Finding> {
    // Check for a split etcd cluster first, because it also explains data loss.
    let mut findings = platform::etcd_split(case);
    if findings.is_empty() {
        findings = path::causes(case, measured);
    }
    // A finding without a fix names the broken hop, but not what broke it.
    if findings.iter().all(|finding| finding.fix.is_none()) {
        // The path has already named a workload that cannot start.
        let is_blocked = findings
            .iter()
            .any(|finding| finding.kind == FindingKind::NotReplaced);
        findings.extend(
            component_causes(case)
                .into_iter()
                .filter(|finding| !is_blocked || finding.kind != FindingKind::NotReplaced),
        );
    }
    findings
}

fn component_causes(case: &Case<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    if case.is_about_availability() {
        findings = first_broken(confirmed::causes(case), platform::causes(case));
    }
    if findings.is_empty() {
        findings = workloads::causes(case);
    }
    if findings.is_empty() && case.is_about_availability() {
        findings = first_broken(confirmed::suspects(case), Vec::new());
    }
    if findings.is_empty() {
        findings.extend(path::without_client(case));
    }
    findings
}

/// Returns the findings for the first broken component in dependency order, since later components
/// fail as a consequence. Predictions are preferred over observations because they name the faulty
/// setting.
fn first_broken(predicted: Vec<Cause>, observed: Vec<Cause>) -> Vec<Finding> {
    let first = predicted
        .iter()
        .chain(&observed)
        .map(|(component, _)| *component)
        .min();
    let is_first = |(component, _): &Cause| Some(*component) == first;
    let causes = if predicted.iter().any(is_first) {
        predicted
    } else {
        observed
    };
    causes
        .into_iter()
        .filter(is_first)
        .map(|(_, finding)| finding)
        .collect()
}

/// Describes the data that is missing from the snapshot taken after the failure.
fn gaps(case: &Case<'_>) -> Vec<String> {
    let snapshot = &case.history.latest_snapshot;
    let mut gaps = Vec::new();
    let incomplete = case.before.machines.keys().filter(|name| {
        let machine = snapshot.machines.get(*name);
        case.history.halted_state(name).is_none()
            && machine.is_none_or(|machine| machine.is_incomplete)
    });
    let incomplete = list(incomplete);
    if !incomplete.is_empty() {
        gaps.push(format!(
            "some logs and connections of {incomplete} (collection timed out)"
        ));
    }
    // Every cluster has the `kubernetes` Service, so an empty list means that the request failed.
    if !snapshot.machines.is_empty() && snapshot.services.is_empty() {
        gaps.push("pods and Services (no API server responded)".to_owned());
    }
    gaps
}
