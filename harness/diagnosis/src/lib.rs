//! Says why a run has failed, and what else has stopped. This reads only stored evidence, and never
//! changes a verdict.
//!
//! [`diagnose`] follows what a cluster needs from the bottom up. Each module looks at one link, and has
//! a finding only if it can show that this link is broken.
//!
//! This crate is a part of Quorate, and changes without notice. Tests of your own use `quorate`.

mod applications;
mod balancer;
mod callers;
mod case;
mod control_plane;
mod finding;
pub mod logs;
mod machines;
mod services;
mod stops;

use quorate_model::history::History;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::case::Case;
pub use self::finding::Finding;
pub use self::stops::{Recovery, Stop, Wait, stops};

/// The most findings in a diagnosis.
pub const MOST_FINDINGS: usize = 3;

/// The links of the platform, the lowest first. One that is broken breaks those above it.
const PLATFORM: [fn(&Case<'_>) -> Vec<Finding>; 6] = [
    machines::not_restored,
    control_plane::etcd,
    callers::of_the_platform,
    balancer::in_the_way,
    control_plane::controllers,
    services::leading_to_lost_machines,
];

/// Why something does not work.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case")]
pub struct Diagnosis {
    /// The causes that the evidence shows. There may be none.
    pub findings: Vec<Finding>,
    /// Without a finding: errors that began after the fault, and that a healthy failover does not log.
    pub new_errors: Vec<String>,
}

impl Diagnosis {
    /// Its lines, each with a label.
    pub fn lines(&self) -> Vec<(&'static str, String)> {
        let mut lines = Vec::from_iter(self.findings.iter().flat_map(Finding::lines));
        if lines.is_empty() {
            lines.push(("because", "no cause found".to_owned()));
        }
        lines.extend(self.new_errors.iter().map(|it| ("new in logs", it.clone())));
        lines
    }
}

/// Looks for the cause of a failure that was noticed `at` this time of the run. `symptom` says what was
/// expected and what happened instead. Without one, all that is broken counts.
pub fn diagnose(history: &History, symptom: Option<&str>, at: f64) -> Diagnosis {
    let case = Case::new(history, symptom, at);
    let mut findings = Vec::new();
    if case.is_about_availability() {
        let mut links = PLATFORM.iter().map(|link| link(&case));
        findings = links.find(|it| !it.is_empty()).unwrap_or_default();
        if findings.is_empty() {
            findings = [
                applications::without_pods(&case),
                callers::of_applications(&case),
            ]
            .concat();
        }
    }
    findings.truncate(MOST_FINDINGS);
    let new_errors = if findings.is_empty() {
        logs::unusual(&case)
    } else {
        Vec::new()
    };
    Diagnosis {
        findings,
        new_errors,
    }
}
