//! Runs YAML scenario files as Rust tests.

use std::path::Path;

use quorate_engine::plan;

use crate::environment::Environment;
use crate::error::Result;
use crate::job::Job;

/// Runs a scenario file as a test. It shares clusters with the other tests.
///
/// `file` is a path relative to your package, or the name of a built-in scenario. If your package
/// contains `baselines/NAME.yaml`, the scenario runs several times on new clusters, and the test
/// also fails if the results regress against that baseline.
///
/// ```no_run
/// # async fn test() -> quorate::Result {
/// quorate::scenario("scenarios/kill-one-master.yaml").await
/// # }
/// ```
///
/// # Errors
/// Returns the verdict and its reason if the scenario does not pass.
pub async fn scenario(file: impl AsRef<Path>) -> Result {
    let file = file.as_ref();
    let environment = Environment::read()?;
    let name = name_of(file);
    let mut job = Job::new(&name, plan::load(file, &environment.load), environment)?;
    let baseline = Path::new("baselines").join(format!("{name}.yaml"));
    job.baseline = baseline.exists().then_some(baseline);
    job.start()?.end().await
}

fn name_of(file: &Path) -> String {
    file.file_stem().unwrap_or_default().display().to_string()
}

/// Runs each YAML file in `directory` as a separate test, using [`scenario`]. Requires the Cargo
/// feature `scenarios`.
///
/// Call this from the `main` function of a test target that has `harness = false` in `Cargo.toml`.
/// `directory` is relative to your package. A directory without scenarios produces a failing test.
///
/// ```no_run
/// fn main() -> std::process::ExitCode {
///     quorate::scenarios("scenarios")
/// }
/// ```
#[cfg(feature = "scenarios")]
pub fn scenarios(directory: impl AsRef<Path>) -> std::process::ExitCode {
    use libtest_mimic::{Arguments, Trial};

    let directory = directory.as_ref();
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let mut files: Vec<_> = entries.map(|entry| entry.path()).collect();
    files.retain(|file| {
        file.extension()
            .is_some_and(|extension| extension == "yaml" || extension == "yml")
    });
    files.sort();

    let mut trials = Vec::new();
    for file in files {
        let name = name_of(&file);
        trials.push(Trial::test(name, || {
            Ok(futures::executor::block_on(scenario(file))?)
        }));
    }
    if trials.is_empty() {
        let problem = format!("no scenarios found in {}", directory.display());
        trials.push(Trial::test("scenarios", || Err(problem.into())));
    }
    libtest_mimic::run(&Arguments::from_args(), trials).exit_code()
}
