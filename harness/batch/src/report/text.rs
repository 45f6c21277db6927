//! Renders a batch report for terminals and as Markdown. Both formats have the same sections.

use std::path::Path;

use quorate_model::event::Verdict;

use super::{Report, Row, finding_path};
use crate::explore::FailingSchedule;
use crate::weakness::Weakness;
use quorate_reports::report::style;
use quorate_reports::report::table::block;
use quorate_reports::report::text::wrapped;

/// The width of paragraphs, in characters.
const WIDTH: usize = 110;
/// The maximum number of runs listed. The HTML report lists all of them.
const MAX_ROWS: usize = 20;

struct Section {
    title: String,
    lines: Vec<String>,
}

impl Report {
    /// Renders the report for a terminal, with colors. The most important section comes last, so
    /// that it stays on screen. `directory` is where the report was written, if anywhere.
    pub fn lines(&self, directory: Option<&Path>) -> Vec<String> {
        let mut lines = vec![style::bold(&self.totals)];
        let conclusion = Section {
            title: self.title.clone(),
            lines: self.verdict(),
        };
        let sections = self.details().into_iter().chain([conclusion]);
        for section in sections.chain(self.advice(directory)) {
            lines.extend([String::new(), style::bold(&section.title)]);
            lines.extend(section.lines);
        }
        lines
    }

    /// Renders the report for a CI job summary. Text from clusters and files is untrusted, so it
    /// goes in code blocks.
    pub fn markdown(&self) -> String {
        let mut text = format!("## {}\n\n{}\n\n", self.title, self.totals);
        let verdict = self.verdict();
        if !verdict.is_empty() {
            text += &(block(&verdict) + "\n");
        }
        for section in self.advice(None).into_iter().chain(self.details()) {
            text += &format!("### {}\n\n{}\n", section.title, block(&section.lines));
        }
        let link = |row: &Row| {
            let name = row.name.replace(|c: char| "[]<>`\\\n".contains(c), " ");
            format!("[{name}]({})", row.link)
        };
        let links: Vec<String> = self.rows.iter().map(link).collect();
        text + &format!("Reports: {}\n\n", links.join(", "))
    }

    /// Returns the overall conclusion and the notes that qualify it.
    fn verdict(&self) -> Vec<String> {
        let mut sentences = Vec::new();
        if self.weaknesses.as_ref().is_some_and(Vec::is_empty)
            || self
                .coverage
                .as_ref()
                .is_some_and(|coverage| coverage.findings.is_empty())
        {
            sentences.push(self.nothing_found().to_owned());
        }
        sentences.extend(self.notes.iter().cloned());
        paragraphs(&sentences)
    }

    fn advice(&self, directory: Option<&Path>) -> Vec<Section> {
        let weaknesses = self
            .weaknesses
            .iter()
            .flatten()
            .zip(1..)
            .map(weakness_section);
        let findings = self
            .coverage
            .iter()
            .flat_map(|coverage| &coverage.findings)
            .zip(1..);
        weaknesses
            .chain(findings.map(|(found, number)| finding_section(found, number, directory)))
            .collect()
    }

    fn details(&self) -> Vec<Section> {
        let mut sections = Vec::new();
        let mut add = |title: &str, lines: Vec<String>| {
            let title = title.to_owned();
            if !lines.is_empty() {
                sections.push(Section { title, lines });
            }
        };
        add("Runs", self.runs());
        if let Some(coverage) = &self.coverage {
            add("Coverage", paragraphs(&coverage.sentences));
        }
        sections
    }

    fn runs(&self) -> Vec<String> {
        // An exploration summarizes its many runs elsewhere, so list only the errors.
        let is_shown = |row: &&Row| self.weaknesses.is_some() || row.verdict == Verdict::Error;
        let rows: Vec<&Row> = self.rows.iter().filter(is_shown).collect();
        let mut lines = Vec::new();
        for row in rows.iter().take(MAX_ROWS) {
            let result = style::verdict(row.verdict.into(), row.result);
            lines.push(format!("  {result}  {}  {}", row.name, row.run));
            if !row.reason.is_empty() {
                lines.push(format!("    {}", row.reason));
            }
            lines.extend(row.clients.iter().map(|sentence| format!("    {sentence}")));
        }
        if let more @ 1.. = rows.len().saturating_sub(MAX_ROWS) {
            lines.push(format!("  and {more} more runs"));
        }
        lines
    }
}

fn paragraphs(sentences: &[String]) -> Vec<String> {
    let lines = sentences
        .iter()
        .map(|sentence| wrapped(sentence, "  ", Some(WIDTH)));
    lines.flatten().collect()
}

fn labeled(label: &str, text: &str) -> Vec<String> {
    wrapped(text, &format!("  {label:<10}"), Some(WIDTH))
}

fn weakness_section((weakness, number): (&Weakness, usize)) -> Section {
    let mut lines = Vec::new();
    for (index, evidence) in weakness.evidence.iter().enumerate() {
        let label = if index == 0 { "evidence" } else { "" };
        lines.extend(labeled(
            label,
            &format!("{}: {}", evidence.scenario, evidence.text),
        ));
    }
    lines.extend(weakness.fix.iter().flat_map(|fix| labeled("fix", fix)));
    Section {
        title: format!("{number}. {}", weakness.title),
        lines,
    }
}

fn finding_section(finding: &FailingSchedule, number: usize, directory: Option<&Path>) -> Section {
    let mut lines = labeled("result", &finding.result);
    lines.extend(
        finding
            .similar
            .iter()
            .flat_map(|schedule| labeled("similar", schedule)),
    );
    let file = directory
        .unwrap_or(Path::new(""))
        .join(finding_path(&finding.name));
    lines.push(format!("  scenario  {}", file.display()));
    Section {
        title: format!("{number}. The cluster fails if you {}", finding.schedule),
        lines,
    }
}
