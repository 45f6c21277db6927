//! Ranks the findings of all runs in a batch, grouping those that have the same fix.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use quorate_diagnosis::{Finding, FindingKind};
use quorate_model::event::Verdict;
use schemars::JsonSchema;
use serde::Serialize;

use quorate_reports::report::Summary;

/// The impact of a weakness, most urgent first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Severity {
    /// An application lost acknowledged writes.
    LostWrites,
    /// A run failed.
    Failed,
    /// Clients or applications were disrupted, but within the scenario's thresholds.
    Tolerated,
}

/// A problem that one or more runs revealed.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Weakness {
    /// The rule that found the weakness.
    pub kind: FindingKind,
    /// The worst impact in any run.
    pub severity: Severity,
    /// A one-line description of the problem.
    pub title: String,
    /// The supporting evidence from each run.
    pub evidence: Vec<Evidence>,
    /// The suggested fix, if one is known.
    pub fix: Option<String>,
}

/// The evidence from one run.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Evidence {
    /// The run ID.
    pub run: String,
    /// The scenario name.
    pub scenario: String,
    /// A description of what the run observed.
    pub text: String,
}

/// Returns the runs' weaknesses, ordered by severity and then by the number of affected scenarios.
pub(crate) fn ranked(runs: &[&Summary]) -> Vec<Weakness> {
    let mut ranked_findings: Vec<_> = runs
        .iter()
        .flat_map(|run| {
            let run_findings = findings(run).into_iter();
            run_findings.map(move |(severity, finding)| (severity, finding, run))
        })
        .collect();
    ranked_findings.sort_by_key(|(severity, ..)| *severity);
    // If a scenario was repeated, keep only the first run that shows each finding.
    let mut seen = BTreeSet::new();
    ranked_findings.retain(|(_, finding, run)| {
        seen.insert((&run.run.scenario, finding.kind, finding.cause.clone()))
    });

    let mut weaknesses: Vec<Weakness> = Vec::new();
    for (severity, finding, run) in ranked_findings {
        match weaknesses
            .iter_mut()
            .find(|weakness| weakness.covers(&finding))
        {
            Some(weakness) => weakness.add(&finding, run),
            None => weaknesses.push(Weakness::new(severity, &finding, run)),
        }
    }
    weaknesses.sort_by_key(|weakness| (weakness.severity, Reverse(weakness.scenarios())));
    weaknesses
}

impl Weakness {
    fn new(severity: Severity, finding: &Finding, run: &Summary) -> Self {
        let mut weakness = Self {
            kind: finding.kind,
            severity,
            title: finding.cause.clone(),
            evidence: Vec::new(),
            fix: finding.fix.clone(),
        };
        weakness.add(finding, run);
        weakness
    }

    /// Whether the finding belongs to this entry: it has the same kind, and the same cause or fix.
    fn covers(&self, finding: &Finding) -> bool {
        self.kind == finding.kind
            && (self.title == finding.cause || self.fix.is_some() && self.fix == finding.fix)
    }

    fn add(&mut self, finding: &Finding, run: &Summary) {
        let mut parts =
            Vec::from_iter((finding.cause != self.title).then(|| finding.cause.clone()));
        parts.extend(finding.disruption.iter().map(ToString::to_string));
        parts.extend(finding.evidence.iter().cloned());
        self.evidence.push(Evidence {
            run: run.run.id.clone(),
            scenario: run.run.scenario.clone(),
            text: if parts.is_empty() {
                finding.cause.clone()
            } else {
                parts.join("; ")
            },
        });
    }

    fn scenarios(&self) -> usize {
        BTreeSet::from_iter(self.evidence.iter().map(|evidence| &evidence.scenario)).len()
    }
}

/// Returns all findings of a run. A run that neither passed nor failed has none.
fn findings(run: &Summary) -> Vec<(Severity, Finding)> {
    if !matches!(run.verdict, Verdict::Passed | Verdict::Failed) {
        return Vec::new();
    }
    let mut run_findings =
        Vec::from_iter(lost_writes(run).map(|finding| (Severity::LostWrites, finding)));
    if let Some(failure) = run.failure.as_ref()
        && run.effective_verdict() == Verdict::Failed
    {
        let causes = failure.diagnosis.findings.iter();
        run_findings.extend(causes.map(|finding| (Severity::Failed, finding.clone())));
        if run_findings.is_empty() {
            let unexplained = Finding::new(
                FindingKind::Unexplained,
                "a run failed and no cause was found",
            );
            run_findings.push((
                Severity::Failed,
                unexplained.evidence([run.failure_reason()]),
            ));
        }
    }
    run_findings.extend(
        run.weaknesses
            .iter()
            .map(|finding| (Severity::Tolerated, finding.clone())),
    );
    run_findings
}

fn lost_writes(run: &Summary) -> impl Iterator<Item = Finding> {
    run.applications.iter().filter_map(|application| {
        let read = application.read_back.as_ref().filter(|read| read.lost > 0)?;
        let finding = Finding::new(FindingKind::WritesLost, format!("{} lost acknowledged writes", application.name));
        Some(
            finding
                .evidence([format!("{} of {} acknowledged writes lost", read.lost, read.acknowledged)])
                .fix("enable synchronous replication, so that a write is acknowledged only after a replica has stored it"),
        )
    })
}
