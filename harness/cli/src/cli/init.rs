//! `quorate init`: creates files for scenarios in the user's own repository.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use super::Exit;
use crate::output;
use crate::problem::Problem;
use crate::scenario::Shipped;

/// The first scenario, which ships with Quorate.
const FIRST: &str = "kill-one-master";

/// The other files, by their path in the repository.
const FILES: &[(&str, &str)] = &[
    (
        "failover/scenarios/topologies/cluster.yaml",
        include_str!("init/topology.yaml"),
    ),
    ("failover/README.md", include_str!("init/README.md")),
    (
        "failover/tests/scenarios.rs",
        include_str!("init/scenarios.rs"),
    ),
    (
        "failover/.config/nextest.toml",
        include_str!("init/nextest.toml"),
    ),
    ("failover/.gitignore", include_str!("init/gitignore")),
    (
        ".github/workflows/failover-nightly.yml",
        include_str!("init/nightly.yml"),
    ),
];

/// Set up scenarios in your own repository
///
/// You get a first scenario, a topology, a Rust package with tests of its own that also runs the scenarios, and a nightly
/// GitHub workflow. If one of the files exists, nothing is written.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Folder of the repository
    #[arg(value_name = "FOLDER", default_value = ".")]
    folder: PathBuf,
    /// Checkout of Quorate that the package depends on
    ///
    /// Default: the one that this command was built from.
    #[arg(long, value_name = "FOLDER")]
    checkout: Option<PathBuf>,
}

pub(crate) fn run(args: &Args) -> Exit {
    let mut out = output::stdout();
    for path in create_all(&args.folder, &library(args.checkout.as_deref())?)? {
        let _ = writeln!(out, "{}", path.display());
    }
    let failover = args.folder.join("failover").display().to_string();
    let enter = shlex::try_join(["cd", &failover]).unwrap_or_default();
    let _ = writeln!(
        out,
        "\nNext steps:\n  {enter}\n  quorate doctor scenarios/{FIRST}.yaml\n  quorate run scenarios/{FIRST}.yaml"
    );
    Ok(ExitCode::SUCCESS)
}

/// The folder of the crate `quorate` in a checkout.
fn library(checkout: Option<&Path>) -> Result<PathBuf, Problem> {
    let built_from = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let folder = checkout.unwrap_or(&built_from).join("harness/quorate");
    folder.canonicalize().map_err(|error| {
        Problem::new(
            format!("cannot find the library in {}: {error}", folder.display()),
            "clone Quorate, and name that folder with `--checkout`",
        )
    })
}

/// Creates all files, or none if one of them exists. Returns their paths.
fn create_all(folder: &Path, library: &Path) -> Result<Vec<PathBuf>, String> {
    let files: Vec<(PathBuf, String)> = files(library)
        .map(|(name, text)| (folder.join(name), text))
        .collect();
    for (path, _) in &files {
        let problem = match path.parent().map_or(Ok(()), std::fs::create_dir_all) {
            Err(error) => error.to_string(),
            Ok(()) if path.exists() => "File exists".to_owned(),
            Ok(()) => continue,
        };
        let fix = "move it away, or name another folder";
        return Err(Problem::new(
            format!(
                "cannot create {}, so nothing was written: {problem}",
                path.display()
            ),
            fix,
        )
        .into());
    }
    for (path, text) in &files {
        std::fs::write(path, text)
            .map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    }
    Ok(files.into_iter().map(|(path, _)| path).collect())
}

/// All files with their texts.
fn files(library: &Path) -> impl Iterator<Item = (String, String)> {
    let scenario = Shipped::all()
        .filter(|scenario| scenario.name == FIRST)
        .map(|scenario| {
            // The user describes the cluster in `topologies/cluster.yaml`. The spaces keep the
            // comments aligned.
            (
                format!("failover/scenarios/{FIRST}.yaml"),
                scenario.text().replace("stacked-3", "cluster  "),
            )
        });
    // Cargo would treat the folder of a `Cargo.toml` as a package. A JSON string is valid TOML.
    let library = serde_json::Value::from(library.to_string_lossy()).to_string();
    let manifest = include_str!("init/Cargo.toml.txt").replace("LIBRARY", &library);
    let tests =
        include_str!("../../example.rs").replace("stacked-3", "scenarios/topologies/cluster.yaml");
    let package = [
        ("failover/Cargo.toml".to_owned(), manifest),
        ("failover/tests/failover.rs".to_owned(), tests),
    ];
    scenario.chain(package).chain(
        FILES
            .iter()
            .map(|(path, text)| ((*path).to_owned(), (*text).to_owned())),
    )
}
