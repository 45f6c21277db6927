//! Code shared by the fuzz targets. Like `quorate validate`, the targets only parse and validate
//! files; they never run commands or open connections.

use std::fs;
use std::path::PathBuf;
use std::sync::LazyLock;

use quorate_builder::topology::LoadOptions;
use quorate_engine::plan::check as check_steps;
use quorate_engine::scenario::validate;
use quorate_runner::outline::Outline;
use quorate_syntax::Rendering;

/// A scratch directory for this process. Inputs cannot refer to files outside it, unless it is
/// inside a Git repository.
static DIRECTORY: LazyLock<PathBuf> = LazyLock::new(|| {
    let directory = std::env::temp_dir().join(format!("quorate-fuzz-{}", std::process::id()));
    fs::create_dir_all(&directory).expect("the temporary directory is writable");
    directory
});

/// Writes a file to the scratch directory and returns its path.
pub fn write(name: &str, content: &[u8]) -> PathBuf {
    let path = DIRECTORY.join(name);
    fs::write(&path, content).expect("the temporary directory is writable");
    path
}

/// Validates a scenario or topology, then renders its plan and its problems.
///
/// Panics if an input is rejected without an error, or if a problem has no suggested fix.
pub fn read(content: &[u8], cluster: Option<PathBuf>) {
    let options = LoadOptions {
        cluster,
        ..LoadOptions::default()
    };
    let problems = match validate(&write("scenario.yaml", content), &options) {
        Ok((Some(scenario), mut warnings)) => {
            Outline::of(&scenario).to_string();
            warnings.extend(check_steps(&scenario));
            warnings
        }
        Ok((None, warnings)) => warnings,
        Err(problems) => {
            assert!(
                problems.has_errors(),
                "the file was rejected without an error"
            );
            problems
        }
    };
    let text = problems.render(Rendering::Plain);
    assert!(
        problems.iter().all(|problem| problem.help().is_some()),
        "a problem has no fix: {text}"
    );
}
