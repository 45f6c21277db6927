//! Scenario files as tests.

use std::path::Path;

use quorate_engine::plan;

use crate::environment::Environment;
use crate::error::Result;
use crate::job::Job;

/// Runs a scenario file as a test, in turn with all other tests.
///
/// `file` is a path relative to your package, or the name of a scenario that ships with Quorate.
/// If your package has the file `baselines/NAME.yaml`, the scenario runs several times on new
/// clusters, and the test also fails if failover has got slower.
///
/// ```no_run
/// # async fn test() -> quorate::Result {
/// quorate::scenario("scenarios/kill-one-master.yaml").await
/// # }
/// ```
///
/// # Errors
/// The verdict and its reason, unless the scenario has passed.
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

/// Runs every `*.yaml` in a directory as a test of its own, with [`scenario`]. Needs the feature
/// `scenarios`.
///
/// It is the whole `main` of a test with `harness = false` in `Cargo.toml`. `directory` is relative to
/// your package. If it has no scenario, a test fails.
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
            .is_some_and(|it| it == "yaml" || it == "yml")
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
        let problem = format!("there is no scenario in {}", directory.display());
        trials.push(Trial::test("scenarios", || Err(problem.into())));
    }
    libtest_mimic::run(&Arguments::from_args(), trials).exit_code()
}
