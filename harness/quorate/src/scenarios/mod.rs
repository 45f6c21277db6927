//! Runs YAML scenario files as Rust tests.

#[cfg(feature = "scenarios")]
mod harness;

use std::path::Path;

use quorate_engine::plan;

use crate::environment::Environment;
use crate::error::Result;
use crate::job::Job;

/// Runs a scenario file as a test. It shares clusters with the other tests.
///
/// `file` is a path relative to your package, or the name of a built-in scenario. In a
/// [nightly run](crate#nightly-runs), the test also fails if the results regress.
///
/// ```no_run
/// # async fn test() -> quorate::Result {
/// quorate::scenario("scenarios/kill-master2.yaml").await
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
    job.use_baseline();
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
    harness::run_directory(directory.as_ref())
}

/// Runs each scenario of `quorate run --suite` as a separate test, using [`scenario`]. Requires the
/// Cargo feature `scenarios`, and a test target like the one for [`scenarios`].
#[cfg(feature = "scenarios")]
pub fn suite() -> std::process::ExitCode {
    harness::run_suite()
}
