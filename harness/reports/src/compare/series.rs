//! A summary of several runs, of one scenario or of different ones.

use super::Spread;
use super::baseline::{Baseline, BaselineEntry};
use crate::event::Verdict;
use crate::report::table::{aligned, block};
use crate::report::text::time;
use crate::report::{Summary, regression};

/// The worst verdict that a run counts as.
pub fn verdict(runs: &[Summary]) -> Verdict {
    runs.iter()
        .map(Summary::counts_as)
        .max_by_key(|verdict| verdict.exit_code())
        .unwrap_or(Verdict::Passed)
}

/// The summary for a terminal.
pub fn lines(runs: &[Summary]) -> Vec<String> {
    let mut lines = vec![title(runs)];
    lines.extend(aligned(runs.iter().map(|summary| {
        let verdict = summary.headline();
        let why = summary.why();
        let separator = if why.is_empty() { "" } else { ": " };
        let name = format!("{}  {}", summary.run.id, summary.run.scenario);
        [
            name,
            time(summary.run.seconds),
            format!("{verdict}{separator}{why}"),
        ]
    })));
    if let Ok(baseline) = Baseline::of(runs) {
        let row = |(id, entry): (String, BaselineEntry)| {
            let values = Spread::of(entry.samples.0.into_iter().flatten().collect())?;
            Some([
                id,
                values.count.to_string(),
                regression::spread(values, entry.unit),
            ])
        };
        let head = ["FIGURE", "RUNS", "MEDIAN [MIN–MAX]"].map(str::to_owned);
        lines.push(String::new());
        lines.extend(aligned(
            [head]
                .into_iter()
                .chain(baseline.figures.into_iter().filter_map(row)),
        ));
    }
    lines
}

/// The summary for the summary page of a CI job.
pub fn markdown(runs: &[Summary]) -> String {
    format!("## {}\n\n{}\n", title(runs), block(&lines(runs)[1..]))
}

fn title(runs: &[Summary]) -> String {
    let mut results: Vec<_> = runs
        .iter()
        .map(|run| (run.counts_as().exit_code(), run.headline()))
        .collect();
    results.sort_unstable();
    let counts: Vec<String> = results
        .chunk_by(PartialEq::eq)
        .map(|same| format!("{} {}", same.len(), same[0].1))
        .collect();
    format!("{} runs: {}", runs.len(), counts.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::testing;

    fn runs() -> Vec<Summary> {
        let logs = [testing::passed(), testing::passed(), testing::failed()];
        logs.iter().map(|events| Summary::of(events)).collect()
    }

    #[test]
    fn runs_of_one_scenario_have_figures() {
        insta::assert_snapshot!("series", lines(&runs()).join("\n"));
        insta::assert_snapshot!("series-markdown", markdown(&runs()));
    }

    #[test]
    fn runs_of_several_scenarios_have_no_figures() {
        let mut runs = runs();
        runs[1].run.scenario = "stop-etcd".to_owned();
        insta::assert_snapshot!("mixed", lines(&runs).join("\n"));
    }

    #[test]
    fn the_worst_verdict_counts() {
        let mut runs = runs();
        assert_eq!(
            (verdict(&runs), Baseline::of(&runs).unwrap().runs.len()),
            (Verdict::Failed, 2)
        );
        runs.push(Summary::of(&testing::broken()));
        assert_eq!(verdict(&runs), Verdict::Broken);
        runs.push(Summary::of(&testing::interrupted()));
        assert_eq!(verdict(&runs), Verdict::Interrupted);
        assert_eq!(verdict(&[]), Verdict::Passed);
    }
}
