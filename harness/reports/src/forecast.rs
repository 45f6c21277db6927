//! Renders the predictions of `quorate check` as text or JSON.

use std::collections::BTreeMap;

use anstyle::AnsiColor;
use quorate_diagnosis::predict::{Forecast, Prediction, Severity, Trigger, predict};
use quorate_model::snapshot::Snapshot;
use schemars::JsonSchema;
use serde::Serialize;

use crate::report::style::bold;

/// The JSON format version. Increase it if older readers would misinterpret the output.
const SCHEMA: &str = "quorate-check/1";
/// The maximum number of findings of one kind shown without `--all`.
const MAX_SIMILAR: usize = 5;
/// The maximum number of evidence lines per finding shown without `--all`.
const MAX_DETAILS: usize = 6;
/// The maximum number of machines named in a heading without `--all`.
const MAX_MACHINES: usize = 4;

/// The result of `quorate check`.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct CheckReport {
    /// The format version: `quorate-check/1`.
    schema: &'static str,
    /// The API server URL. Empty if the cluster has no single URL.
    api: String,
    /// The number of nodes that were read.
    nodes: usize,
    /// The number of pods that were read.
    pods: usize,
    /// The number of machines that were read over ssh.
    machines: usize,
    #[serde(flatten)]
    forecast: Forecast,
}

impl CheckReport {
    /// Applies all rules to a snapshot.
    pub fn of(snapshot: &Snapshot) -> Self {
        Self {
            schema: SCHEMA,
            api: snapshot.api.clone(),
            nodes: snapshot.nodes.len(),
            pods: snapshot.pods.len(),
            machines: snapshot.machines.len(),
            forecast: predict(snapshot),
        }
    }

    /// Returns the number of critical findings.
    pub fn critical(&self) -> usize {
        let findings = self.forecast.findings.iter();
        findings
            .filter(|finding| finding.severity == Severity::Critical)
            .count()
    }

    /// Returns the number of warnings.
    pub fn warnings(&self) -> usize {
        self.forecast.findings.len() - self.critical()
    }

    /// Renders the report for a terminal. Long lists of machines, evidence and similar findings are
    /// abbreviated unless `shows_all` is set.
    pub fn text(&self, shows_all: bool) -> String {
        let mut lines = vec![self.scope(), String::new()];
        let visible = self.visible_findings(shows_all);
        for (trigger, machines, findings) in group_by_trigger(&visible) {
            lines.push(bold(&heading(trigger, machines, shows_all)));
            for finding in findings {
                lines.extend(finding_lines(finding, shows_all));
            }
            lines.push(String::new());
        }
        let hidden = self.forecast.findings.len() - visible.len();
        if hidden > 0 {
            let hidden = format_count(hidden, "similar finding");
            lines.extend([
                format!("{hidden} not shown (use `--all` to list them)"),
                String::new(),
            ]);
        }
        lines.extend(self.not_checked());
        lines.push(format!(
            "Found {} and {}",
            format_count(self.critical(), "critical finding"),
            format_count(self.warnings(), "warning")
        ));
        lines.push(
            "To confirm on a disposable cluster: quorate run kill-each-master --cluster cluster.yaml"
                .to_owned(),
        );
        lines.join("\n") + "\n"
    }

    fn scope(&self) -> String {
        let api = if self.api.is_empty() {
            "the API"
        } else {
            &self.api
        };
        let pods = format_count(self.pods, "pod");
        // Snapshots from older runs do not list nodes.
        let objects = match self.nodes {
            0 => pods,
            nodes => format!("{} and {pods}", format_count(nodes, "node")),
        };
        format!(
            "Read {objects} from {api}, and {} over ssh",
            format_count(self.machines, "machine")
        )
    }

    fn visible_findings(&self, shows_all: bool) -> Vec<&Prediction> {
        let mut counts = BTreeMap::new();
        let mut findings = Vec::from_iter(&self.forecast.findings);
        findings.retain(|&finding| {
            let kind = (
                finding.severity,
                finding.rule,
                finding.subject.component(),
                &finding.fix,
            );
            let count: &mut usize = counts.entry(kind).or_default();
            *count += 1;
            shows_all || *count <= MAX_SIMILAR
        });
        findings
    }

    /// Lists what could not be checked, with one line per reason.
    fn not_checked(&self) -> Vec<String> {
        if self.forecast.not_checked.is_empty() {
            return Vec::new();
        }
        let mut by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for unknown in &self.forecast.not_checked {
            by_reason
                .entry(&unknown.reason)
                .or_default()
                .push(&unknown.what);
        }
        let mut lines = vec![bold("Not checked")];
        let reasons = by_reason.iter();
        lines.extend(reasons.map(|(reason, parts)| format!("  {} ({reason})", parts.join("; "))));
        lines.push(String::new());
        lines
    }
}

/// A trigger, its machines, and its findings.
type Section<'a> = (&'a Trigger, &'a [String], Vec<&'a Prediction>);

/// Groups findings by trigger. Sections with critical findings come first.
fn group_by_trigger<'a>(findings: &[&'a Prediction]) -> Vec<Section<'a>> {
    let mut groups: BTreeMap<_, Vec<&Prediction>> = BTreeMap::new();
    for &finding in findings {
        let key = (&finding.trigger, finding.machines.as_slice());
        groups.entry(key).or_default().push(finding);
    }
    let trigger_groups = groups.into_iter();
    let mut sections =
        Vec::from_iter(trigger_groups.map(|((trigger, machines), all)| (trigger, machines, all)));
    sections.sort_by_key(|(_, _, all)| all[0].severity);
    sections
}

fn heading(trigger: &Trigger, machines: &[String], shows_all: bool) -> String {
    let conjunction = if *trigger == Trigger::Now {
        "and"
    } else {
        "or"
    };
    let machines = match machines {
        [] => return "Now".to_owned(),
        [one] => one.clone(),
        many if many.len() > MAX_MACHINES && !shows_all => {
            let (named, others) = many.split_at(MAX_MACHINES - 1);
            let quantifier = if *trigger == Trigger::Now {
                ""
            } else {
                "any of "
            };
            format!(
                "{} {conjunction} {quantifier}{} other machines",
                named.join(", "),
                others.len()
            )
        }
        [others @ .., last] => format!("{} {conjunction} {last}", others.join(", ")),
    };
    match trigger {
        Trigger::Now => format!("Now, on {machines}"),
        Trigger::Fails => format!("If {machines} fails"),
        Trigger::ServiceStops { service } => format!("If {service} stops on {machines}"),
        Trigger::Reboots => format!("If {machines} reboots"),
    }
}

fn finding_lines(finding: &Prediction, shows_all: bool) -> Vec<String> {
    let (label, color) = match finding.severity {
        Severity::Critical => ("critical", AnsiColor::Red),
        Severity::Warning => ("warning", AnsiColor::Yellow),
    };
    let style = color.on_default();
    let mut lines = vec![format!("  {style}{label:<8}{style:#}  {}", finding.summary)];
    let mut details = finding.evidence.clone();
    if !shows_all && details.len() > MAX_DETAILS {
        let hidden = details.split_off(MAX_DETAILS - 1).len();
        details.push(format!("and {hidden} more (use `--all` to list them)"));
    }
    details.push(format!("fix: {}", finding.fix));
    lines.extend(details.iter().map(|detail| format!("{:12}{detail}", "")));
    lines
}

fn format_count(number: usize, noun: &str) -> String {
    let ending = if number == 1 { "" } else { "s" };
    format!("{number} {noun}{ending}")
}

#[cfg(test)]
mod tests {
    use quorate_model::snapshot::PodSnapshot;

    use super::*;

    /// Builds a report for a cluster with one single-pod Deployment per node.
    fn report(nodes: usize) -> CheckReport {
        let pods = (0..nodes).map(|index| PodSnapshot {
            owner: Some(format!("deployment/app{index}").into()),
            node: format!("node{index}"),
            ready: true,
            toleration_seconds: Some(300),
            ..PodSnapshot::default()
        });
        CheckReport::of(&Snapshot {
            pods: pods.collect(),
            ..Snapshot::default()
        })
    }

    #[test]
    fn text_limits_similar_findings_unless_all_are_requested() {
        let lines = |nodes: usize, shows_all: bool| report(nodes).text(shows_all).lines().count();
        assert_eq!(report(200).warnings(), 200);
        assert_eq!(lines(200, false), lines(10, false));
        assert!(lines(200, true) > 200);
    }

    #[test]
    fn heading_abbreviates_long_lists_of_machines() {
        let machines = Vec::from_iter((0..200).map(|index| format!("node{index}")));
        let names = |count: usize, shows_all: bool| {
            let heading = heading(&Trigger::Reboots, &machines[..count], shows_all);
            heading.matches("node").count()
        };
        assert_eq!(
            [names(4, false), names(200, false), names(200, true)],
            [4, 3, 200]
        );
    }
}
