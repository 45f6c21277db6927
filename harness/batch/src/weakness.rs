//! What to fix first: the findings of all runs, grouped by their remedies.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use quorate_diagnosis::{Finding, FindingKind};
use quorate_model::event::Verdict;
use schemars::JsonSchema;
use serde::Serialize;

use quorate_reports::report::Summary;

/// How a weakness has shown, the most urgent first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Severity {
    /// An application has lost acknowledged writes.
    LostWrites,
    /// A run has failed.
    Failed,
    /// Clients or applications have felt it, but within the limits of the scenario.
    Tolerated,
}

/// Something to fix.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Weakness {
    /// The rule that found it.
    pub kind: FindingKind,
    /// The worst that it has caused.
    pub severity: Severity,
    /// What is wrong, in one sentence.
    pub title: String,
    /// What the runs of this batch show.
    pub evidence: Vec<Evidence>,
    /// What to change, if that is known.
    pub fix: Option<String>,
}

/// What a run shows.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Evidence {
    /// The id of the run.
    pub run: String,
    /// Its scenario.
    pub scenario: String,
    /// What happened.
    pub text: String,
}

/// The weaknesses that these runs show, by their severity and then by the number of their scenarios.
pub(crate) fn ranked(runs: &[&Summary]) -> Vec<Weakness> {
    let mut all = Vec::from_iter(runs.iter().flat_map(|run| {
        let each = findings(run).into_iter();
        each.map(move |(severity, finding)| (severity, finding, run))
    }));
    all.sort_by_key(|(severity, ..)| *severity);
    // The first run of a scenario that shows a weakness stands for its repetitions.
    let mut seen = BTreeSet::new();
    all.retain(|(_, finding, run)| {
        seen.insert((&run.run.scenario, finding.kind, finding.cause.clone()))
    });

    let mut weaknesses: Vec<Weakness> = Vec::new();
    for (severity, finding, run) in all {
        match weaknesses.iter_mut().find(|it| it.covers(&finding)) {
            Some(weakness) => weakness.add(&finding, run),
            None => weaknesses.push(Weakness::new(severity, &finding, run)),
        }
    }
    weaknesses.sort_by_key(|it| (it.severity, Reverse(it.scenarios())));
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

    /// Findings of one kind share an entry if it would otherwise repeat their title or their remedy.
    fn covers(&self, finding: &Finding) -> bool {
        self.kind == finding.kind
            && (self.title == finding.cause || self.fix.is_some() && self.fix == finding.fix)
    }

    fn add(&mut self, finding: &Finding, run: &Summary) {
        let is_new = finding.cause != self.title || finding.evidence.is_empty();
        let parts = is_new
            .then_some(&finding.cause)
            .into_iter()
            .chain(&finding.evidence);
        self.evidence.push(Evidence {
            run: run.run.id.clone(),
            scenario: run.run.scenario.clone(),
            text: Vec::from_iter(parts.map(String::as_str)).join("; "),
        });
    }

    fn scenarios(&self) -> usize {
        BTreeSet::from_iter(self.evidence.iter().map(|it| &it.scenario)).len()
    }
}

/// All that the report of a run has found. One that did not get a verdict proves nothing.
fn findings(run: &Summary) -> Vec<(Severity, Finding)> {
    if !matches!(run.verdict, Verdict::Passed | Verdict::Failed) {
        return Vec::new();
    }
    let mut all = Vec::from_iter(lost_writes(run).map(|it| (Severity::LostWrites, it)));
    if let Some(failure) = run
        .failure
        .as_ref()
        .filter(|_| run.effective_verdict() == Verdict::Failed)
    {
        let causes = failure.diagnosis.findings.iter();
        all.extend(causes.map(|it| (Severity::Failed, it.clone())));
        if all.is_empty() {
            let unexplained = Finding::new(
                FindingKind::Unexplained,
                "a run has failed, and Quorate has found no cause",
            );
            all.push((
                Severity::Failed,
                unexplained.evidence([run.failure_reason()]),
            ));
        }
    }
    all.extend(
        run.weaknesses
            .iter()
            .map(|it| (Severity::Tolerated, it.clone())),
    );
    all
}

fn lost_writes(run: &Summary) -> impl Iterator<Item = Finding> {
    run.applications.iter().filter_map(|application| {
        let read = application.read_back.as_ref().filter(|it| it.lost > 0)?;
        let finding = Finding::new(FindingKind::WritesLost, format!("{} loses writes that it has acknowledged", application.name));
        Some(
            finding
                .evidence([format!("it lost {} of {}", read.lost, read.acknowledged)])
                .fix("let it acknowledge a write only when a second copy has it: synchronous replication"),
        )
    })
}
