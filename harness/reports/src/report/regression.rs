//! A comparison with a baseline, as text and as Markdown.

use quorate_model::comparison::{Comparison, Conclusion, MetricResult, Spread, Unit};

use super::table::{aligned, block};

const HEAD: [&str; 7] = [
    "METRIC", "BEFORE", "NOW", "CHANGE", "ALLOWED", "P", "RESULT",
];

/// The comparison for a terminal.
pub fn lines(comparison: &Comparison) -> Vec<String> {
    let mut lines = vec![title(comparison)];
    lines.extend(
        comparison
            .differences
            .iter()
            .map(|difference| format!("  different  {difference}")),
    );
    lines.push(String::new());
    let rows = comparison
        .findings
        .iter()
        .map(|finding| row(comparison, finding));
    lines.extend(aligned([HEAD.map(str::to_owned)].into_iter().chain(rows)));
    lines.push(String::new());
    lines.extend(verdict(comparison));
    lines
}

/// The comparison for the summary page of a CI job.
pub fn markdown(comparison: &Comparison) -> String {
    let sign = if comparison.regressed() { "📉 " } else { "" };
    format!(
        "### {sign}{}\n\n{}\n",
        title(comparison),
        block(&lines(comparison)[1..])
    )
}

/// The result: every regression, or why there is none.
pub fn verdict(comparison: &Comparison) -> Vec<String> {
    let mut problems = Vec::from_iter(comparison.findings.iter().filter_map(regression));
    problems.extend(comparison.mismatch().map(|it| format!("ERROR  {it}")));
    let unclear = comparison
        .findings
        .iter()
        .filter(|it| it.conclusion == Conclusion::Unclear);
    let unclear = Vec::from_iter(unclear.map(|it| it.metric.as_str())).join(", ");
    match comparison.needed {
        _ if !problems.is_empty() => problems,
        Some(needed) => vec![format!(
            "not enough runs to tell: at least {needed} new runs are needed"
        )],
        None if unclear.is_empty() => vec!["no regression".to_owned()],
        None => vec![format!(
            "no clear regression, but these look worse: {unclear}"
        )],
    }
}

fn regression(finding: &MetricResult) -> Option<String> {
    let (before, after) = finding
        .before
        .zip(finding.after)
        .filter(|_| finding.conclusion == Conclusion::Regressed)?;
    let before = value(before.median, finding.unit);
    let after = value(after.median, finding.unit);
    let allowed = value(finding.allowed, finding.unit);
    Some(format!(
        "REGRESSED  {}: {after} instead of {before} (a change of {allowed} is allowed)",
        finding.metric
    ))
}

fn title(comparison: &Comparison) -> String {
    let before = &comparison.before;
    let after = comparison.after.runs.len();
    let file = before
        .file
        .as_ref()
        .map_or(String::new(), |file| format!(" ({file})"));
    format!(
        "{}: {after} new compared with {} earlier runs{file}",
        comparison.scenario,
        before.runs.len()
    )
}

fn row(comparison: &Comparison, finding: &MetricResult) -> [String; 7] {
    let unit = finding.unit;
    // With too few runs, no p-value can be small, and showing one would mislead.
    let p = finding.p.filter(|_| comparison.needed.is_none());
    let signed = |change: f64| {
        format!(
            "{}{}",
            if change < 0.0 { "−" } else { "+" },
            value(change.abs(), unit)
        )
    };
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    [
        finding.metric.clone(),
        or_dash(finding.before.map(|before| spread(before, unit))),
        or_dash(finding.after.map(|after| spread(after, unit))),
        or_dash(finding.change.map(signed)),
        value(finding.allowed, unit),
        or_dash(p.map(|p| format!("{p:.3}"))),
        finding.conclusion.to_string(),
    ]
}

/// The median, and the range if there are several values.
fn spread(
    Spread {
        count,
        min,
        median,
        max,
    }: Spread,
    unit: Unit,
) -> String {
    match count {
        1 => value(median, unit),
        _ => format!(
            "{} [{}–{}]",
            value(median, unit),
            number(min, unit),
            number(max, unit)
        ),
    }
}

/// A value with its unit.
pub fn value(value: f64, unit: Unit) -> String {
    format!("{} {}", number(value, unit), unit.as_str())
}

fn number(value: f64, unit: Unit) -> String {
    match unit {
        Unit::Seconds | Unit::Percent => format!("{value:.1}"),
        Unit::Milliseconds => format!("{value:.0}"),
        // The median of two counts may lie between them.
        Unit::Times => format!("{value:.1}").trim_end_matches(".0").to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::{Summary, testing};

    #[test]
    fn the_verdict_names_regressions_and_says_if_there_are_too_few_runs() {
        let mut comparison = Summary::of(&testing::regressed()).comparisons.remove(0);
        let regressed =
            "REGRESSED  bring-up: 60.0 s instead of 40.0 s (a change of 10.0 s is allowed)";
        assert_eq!(verdict(&comparison), [regressed]);
        comparison.findings[0].conclusion = Conclusion::Unclear;
        assert_eq!(
            verdict(&comparison),
            ["no clear regression, but these look worse: bring-up"]
        );
        comparison.needed = Some(3);
        assert_eq!(
            verdict(&comparison),
            ["not enough runs to tell: at least 3 new runs are needed"]
        );
    }
}
