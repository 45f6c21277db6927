//! Runs every file in `scenarios/` as a test, with the `quorate` from the PATH or from
//! `QUORATE_BIN`.

use std::path::{Path, PathBuf};
use std::process::Command;

use libtest_mimic::{Arguments, Failed, Trial};

fn main() {
    let mut arguments = Arguments::from_args();
    // `cargo test` would otherwise start all clusters at once.
    arguments.test_threads.get_or_insert(1);
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let trials = scenarios(&root.join("scenarios")).into_iter().map(|file| {
        let name = file
            .file_stem()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        Trial::test(name.clone(), move || run(root, &name, &file))
    });
    libtest_mimic::run(&arguments, trials.collect()).exit()
}

fn scenarios(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path());
    let mut files: Vec<PathBuf> = entries
        .filter(|path| path.extension().is_some_and(|end| end == "yaml"))
        .collect();
    files.sort();
    assert!(!files.is_empty(), "no scenarios in {}", folder.display());
    files
}

fn run(root: &Path, name: &str, file: &Path) -> Result<(), Failed> {
    let summaries = root.join("target/summaries");
    std::fs::create_dir_all(&summaries)?;
    let mut quorate =
        Command::new(std::env::var_os("QUORATE_BIN").unwrap_or_else(|| "quorate".into()));
    quorate.arg("run").arg(file).arg("--verbose");
    quorate
        .arg("--summary")
        .arg(summaries.join(format!("{name}.md")));
    let baseline = root.join("baselines").join(format!("{name}.yaml"));
    if baseline.exists() {
        // Quorate then repeats the scenario, because one slow run proves nothing.
        quorate.arg("--baseline").arg(baseline);
    }
    let status = quorate
        .status()
        .map_err(|error| format!("cannot start quorate: {error}"))?;
    match status.code() {
        Some(0) => Ok(()),
        Some(1) => Err("failed: the cluster misbehaved".into()),
        Some(2) => Err(
            "broken: this says nothing about the cluster; `quorate doctor` checks the host".into(),
        ),
        Some(3) => Err("passed, but worse than the baseline allows".into()),
        _ => Err(format!("quorate ended with {status}").into()),
    }
}
