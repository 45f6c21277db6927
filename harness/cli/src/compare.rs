//! `quorate compare`: compares runs with a baseline or with other runs.

use std::collections::BTreeMap;
use std::error::Error;
use std::path::Path;

use quorate_model::comparison::{Comparison, Difference};
use quorate_model::event::{EventKind, Verdict};
use quorate_model::history::log;
use quorate_model::output;
use quorate_model::problem::Problem;
use quorate_reports::compare::baseline::{Baseline, FORMAT};
use quorate_reports::compare::{evaluate, markup};
use quorate_reports::report::{Summary, regression};
use quorate_runner::results::Conclusion;

use crate::accept::AcceptArgs;
use crate::{Exit, run_lookup};

/// Compare runs with a baseline, or save a new baseline
///
/// Against a baseline file, or a list of three or more runs, the comparison passes only if every new
/// run passed, no metric looks worse, and both sides measure the same clients. Against one or two
/// runs, it shows what changed, even if the runs failed. Equal faults are shown side by side.
#[derive(Debug, clap::Args)]
#[command(after_long_help = "\
Examples:
  quorate compare RUN1 RUN2                            # before and after a fix
  quorate compare --save baseline.yaml RUN1,RUN2,RUN3  # save a baseline
  quorate compare baseline.yaml RUN4,RUN5,RUN6         # compare later runs with it

Exit codes:
  0  no regression
  2  the comparison is impossible, incomplete or undecided
  3  a metric regressed")]
pub(crate) struct Args {
    /// Baseline file (.yaml), directory of baselines, or a comma-separated list of earlier runs
    #[arg(value_name = "BASELINE")]
    before: String,
    /// Comma-separated list of runs: IDs, ID prefixes, `last`, or run directories
    #[arg(value_name = "RUN", required = true, value_delimiter = ',')]
    after: Vec<String>,
    /// Save the runs' metrics to BASELINE instead of comparing
    ///
    /// If the file exists, its samples are replaced, and its tolerances and comments are kept. If
    /// BASELINE is a directory or ends with `/`, one file is written per scenario.
    #[arg(long)]
    save: bool,
    /// Save the baseline even if it replaces one that has more runs
    #[arg(long, requires = "save")]
    force: bool,
    #[command(flatten)]
    accept: AcceptArgs,
    /// Output format
    #[arg(long, value_enum, default_value_t, conflicts_with = "save")]
    format: Format,
}

#[derive(Debug, Clone, Copy, Default, clap::ValueEnum)]
enum Format {
    /// Human-readable text
    #[default]
    Text,
    /// Markdown
    Markdown,
    /// A web page
    Html,
}

pub(crate) fn run(args: &Args) -> Exit {
    let path = Path::new(&args.before);
    if args.save {
        return crate::baseline::save(path, &args.after, args.force);
    }
    let is_file = path.is_file()
        && !run_lookup::find(&args.before).is_ok_and(|run| log::first(&run.log).is_ok())
        || path
            .extension()
            .is_some_and(|extension| extension == "yaml" || extension == "yml");
    let mut comparison = if path.is_dir() && !run_lookup::has_log(path) {
        with_file(&crate::baseline::file_in(path, &args.after[0])?, args)?
    } else if is_file {
        with_file(path, args)?
    } else {
        with_runs(args)?
    };
    let accepted = args.accept.read()?;
    comparison.accept(&accepted);
    if let Some(note) = accepted.unmatched_note(&comparison.gaps()) {
        output::say(note);
    }
    match args.format {
        Format::Text => crate::write_text(&(regression::lines(&comparison).join("\n") + "\n"))?,
        Format::Markdown => crate::write_text(&markup::markdown(&comparison))?,
        Format::Html => output::print_markup(&markup::html(&comparison)?)?,
    }
    Ok(Conclusion::of([], &[comparison], &[]).exit_code().into())
}

fn with_file(file: &Path, args: &Args) -> Result<Comparison, Box<dyn Error>> {
    let before = Baseline::read(file)?;
    let runs = args.after.iter().map(String::as_str);
    let (after, excluded) = run_lookup::baseline(runs, before.quorate_baseline)?;
    let mut comparison = evaluate::compare(&before, Some(file.display().to_string()), &after)?;
    comparison.excluded = excluded;
    Ok(comparison)
}

fn with_runs(args: &Args) -> Result<Comparison, Box<dyn Error>> {
    let before = Runs::read(args.before.split(','))?;
    let after = Runs::read(args.after.iter().map(String::as_str))?;
    let mut comparison = evaluate::compare(&before.metrics, None, &after.metrics)?;
    comparison.excluded = after.failed;
    comparison.first_fix = after.first_fix;
    let mut changed = Difference::all(&before.fields, &after.fields);
    for Difference { before, after, .. } in &mut changed {
        for side in [before, after] {
            side.get_or_insert_with(|| "unset".to_owned());
        }
    }
    // Runs of older releases have only the hashes.
    if !changed.is_empty() && !before.fields.is_empty() && !after.fields.is_empty() {
        comparison
            .differences
            .retain(|difference| !difference.setting.ends_with("workload"));
        comparison.differences.extend(changed);
    }
    Ok(comparison)
}

type Fields = BTreeMap<String, String>;

/// One side of a comparison of runs, which may have passed or failed.
struct Runs {
    metrics: Baseline,
    /// The fields of the runs' manifests.
    fields: Fields,
    /// The IDs of the runs that did not pass.
    failed: Vec<String>,
    /// The fix for the worst outage of the last run.
    first_fix: Option<String>,
}

impl Runs {
    fn read<'a>(runs: impl Iterator<Item = &'a str>) -> Result<Self, Box<dyn Error>> {
        let mut metrics = Vec::new();
        let mut fields = Fields::new();
        let mut failed = Vec::new();
        let mut first_fix = None;
        for run in runs {
            let events = log::read(&run_lookup::find(run)?.log)?.events;
            let summary = Summary::of(&events);
            if !summary.is_evaluated() {
                let problem = format!(
                    "run {} has no complete measurements: {}",
                    summary.run.id, summary.verdict
                );
                return Err(Problem::new(
                    problem,
                    "choose runs that passed or failed; `quorate runs` lists them",
                )
                .into());
            }
            first_fix = summary.first_fix();
            metrics.push(Baseline::of_run(&summary, FORMAT));
            if summary.verdict != Verdict::Passed {
                failed.push(summary.run.id);
            }
            for event in events {
                if let EventKind::Manifests { fields: recorded } = event.kind {
                    fields = recorded;
                }
            }
        }
        Ok(Self {
            metrics: Baseline::combined(metrics.into_iter())?,
            fields,
            failed,
            first_fix,
        })
    }
}
