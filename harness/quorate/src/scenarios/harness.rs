//! A test harness that turns scenario files into tests.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use libtest_mimic::{Arguments, Trial};
use quorate_engine::plan;
use quorate_engine::scenario::ShippedScenario;
use quorate_model::problem::Problem;

use super::{name_of, scenario};
use crate::environment::{Environment, baselines_directory};
use crate::error::{Error, Result};
use crate::job::baseline_file;

pub(super) fn run_directory(directory: &Path) -> ExitCode {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let mut files: Vec<_> = entries.map(|entry| entry.path()).collect();
    files.retain(|file| {
        file.extension()
            .is_some_and(|extension| extension == "yaml" || extension == "yml")
    });
    files.sort();
    if files.is_empty() {
        let problem = format!("no scenarios found in {}", directory.display());
        return run(vec![Trial::test("scenarios", || Err(problem.into()))]);
    }
    run(trials(files))
}

pub(super) fn run_suite() -> ExitCode {
    let suite = ShippedScenario::all().filter(|scenario| scenario.in_suite);
    run(trials(suite.map(|scenario| scenario.name.into()).collect()))
}

fn run(trials: Vec<Trial>) -> ExitCode {
    libtest_mimic::run(&Arguments::from_args(), trials).exit_code()
}

/// Returns one test per file. If the results are compared with baselines, a further test fails
/// while any baseline is missing.
fn trials(files: Vec<PathBuf>) -> Vec<Trial> {
    let mut trials = Vec::new();
    for file in files.clone() {
        trials.push(Trial::test(name_of(&file), || {
            Ok(futures::executor::block_on(scenario(file))?)
        }));
    }
    if let Some(directory) = baselines_directory() {
        trials.push(Trial::test("baselines_are_recorded", move || {
            Ok(require_baselines(&files, &directory)?)
        }));
    }
    trials
}

fn require_baselines(files: &[PathBuf], directory: &Path) -> Result {
    let environment = Environment::read()?;
    let mut missing = Vec::new();
    for file in files {
        // An invalid scenario fails its own test.
        if let Ok(loaded) = plan::load(file, &environment.load)
            && let Some(baseline) = baseline_file(&loaded.scenario, &environment)
            && !baseline.exists()
        {
            missing.push(file.display().to_string());
        }
    }
    if missing.is_empty() {
        return Ok(());
    }
    let package = std::env::current_dir()?;
    Err(Error::run_error(Problem::new(
        "regressions cannot be detected in scenarios that have no baseline",
        format!(
            "in {}, run `quorate run {} --save-baseline {}`",
            package.display(),
            missing.join(" "),
            directory.display()
        ),
    )))
}
