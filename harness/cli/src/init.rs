//! `quorate init`: creates scenarios and a pipeline in the user's own repository.
//!
//! The files of the pipeline are links to those that this project uses itself.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use quorate_engine::scenario::ShippedScenario;
use quorate_model::output;
use quorate_model::problem::Problem;

use crate::Exit;

/// The first scenario, which ships with Quorate.
const FIRST: &str = "kill-one-master";

/// The topology that the user makes look like their cluster.
const TOPOLOGY: &str = "failover/scenarios/topologies/replica.yaml";

/// Where Quorate's releases are. It is empty until there is such a place.
const REPOSITORY: &str = env!("CARGO_PKG_REPOSITORY");

/// Set up scenarios in your own repository
///
/// You get a first scenario, a topology, and a pipeline that runs your scenarios for every push
/// and every night. If one of the files exists, nothing is written.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Folder of the repository
    #[arg(value_name = "FOLDER", default_value = ".")]
    folder: PathBuf,
    /// Write the pipeline for this system
    #[arg(long, value_name = "SYSTEM", default_value = "github")]
    ci: System,
    /// Let the pipeline install Quorate from here
    ///
    /// This is the address of a release, or its folder as seen from the top of the repository.
    #[arg(long, value_name = "PATH_OR_URL")]
    from: Option<String>,
    /// Also write tests in Rust, which use the library in this checkout of Quorate
    ///
    /// After an earlier `quorate init`, this adds only the tests.
    #[arg(long, value_name = "CHECKOUT")]
    rust: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum System {
    Github,
    Gitlab,
}

impl System {
    /// The path of its recipe in the repository.
    fn recipe(self) -> &'static str {
        match self {
            Self::Github => ".github/workflows/failover.yml",
            Self::Gitlab => ".gitlab/failover.yml",
        }
    }
}

/// A path in the repository, and the text of that file.
type File = (String, String);

fn file(path: &str, text: &str) -> File {
    (path.to_owned(), text.to_owned())
}

pub(crate) fn run(args: &Args) -> Exit {
    let only_adds_rust = args.rust.is_some() && args.folder.join(TOPOLOGY).is_file();
    let mut files = Vec::new();
    if !only_adds_rust {
        files.extend(scenarios());
        files.extend(pipeline(args.ci, args.from.as_deref().unwrap_or_default()));
    }
    if let Some(checkout) = &args.rust {
        files.extend(package(&library(checkout, &args.folder)?));
    }
    create_all(&args.folder, &files)?;
    let mut out = output::stdout();
    for (path, _) in &files {
        let _ = writeln!(out, "{}", args.folder.join(path).display());
    }
    let _ = write!(out, "\n{}", next_steps(args, only_adds_rust));
    Ok(ExitCode::SUCCESS)
}

fn next_steps(args: &Args, only_adds_rust: bool) -> String {
    let failover = args.folder.join("failover").display().to_string();
    let enter = shlex::try_join(["cd", &failover]).unwrap_or_default();
    if only_adds_rust {
        return format!("Next steps:\n  {enter}\n  cargo nextest run\n");
    }
    let mut text = format!(
        "Next steps:\n  {enter}\n  quorate doctor scenarios/{FIRST}.yaml\n  quorate run scenarios/{FIRST}.yaml\n"
    );
    let recipe = args.ci.recipe();
    if args.from.is_none() && REPOSITORY.is_empty() {
        text += &format!("\nSet QUORATE_FROM in {recipe} to the folder or address of a release.\n");
    }
    if args.ci == System::Gitlab {
        text += &format!("\nAdd this line to .gitlab-ci.yml:\n  include: {recipe}\n");
    }
    text
}

fn scenarios() -> Vec<File> {
    let first = ShippedScenario::all().filter(|scenario| scenario.name == FIRST);
    let first = first.map(|scenario| {
        // The user describes the cluster in `topologies/replica.yaml`. The spaces keep the
        // comments aligned.
        let text = scenario.text().replace("stacked-3", "replica  ");
        file(&format!("failover/scenarios/{FIRST}.yaml"), &text)
    });
    let others = [
        file(TOPOLOGY, include_str!("init/topology.yaml")),
        file("failover/README.md", include_str!("init/README.md")),
    ];
    first.chain(others).collect()
}

/// The recipe, and in `.quorate` what it needs from a checkout of Quorate.
fn pipeline(system: System, from: &str) -> Vec<File> {
    let recipe = match system {
        System::Github => {
            include_str!("init/github.yml").replace("uses: ./\n", "uses: ./.quorate\n")
        }
        System::Gitlab => {
            include_str!("init/gitlab.yml").replace("ci/pipeline", ".quorate/ci/pipeline")
        }
    };
    let recipe = recipe
        .replace("kill-master2", "failover/scenarios/*.yaml")
        .replace("--suite", "failover/scenarios/*.yaml")
        .replace("FROM: \".\"", &format!("FROM: {}", quoted(from)));
    let mut files = vec![
        file(system.recipe(), &recipe),
        file(".quorate/install.sh", &installer()),
        file(".quorate/ci/pipeline", include_str!("init/pipeline")),
    ];
    if system == System::Github {
        files.push(file(".quorate/action.yml", include_str!("init/action.yml")));
    }
    files
}

/// `install.sh` as it is in a release: without `--from`, it installs this version of Quorate.
fn installer() -> String {
    include_str!("init/install.sh")
        .replace("$(setting repository)", &format!("'{REPOSITORY}'"))
        .replace("$(setting version)", env!("CARGO_PKG_VERSION"))
}

/// A Rust package with tests of its own, which also runs the scenarios.
fn package(library: &Path) -> Vec<File> {
    // Cargo would treat the folder of a `Cargo.toml` as a package.
    let manifest =
        include_str!("init/Cargo.toml.txt").replace("LIBRARY", &quoted(&library.to_string_lossy()));
    let tests =
        include_str!("../example.rs").replace("stacked-3", "scenarios/topologies/replica.yaml");
    vec![
        file("failover/Cargo.toml", &manifest),
        file("failover/tests/failover.rs", &tests),
        file(
            "failover/tests/scenarios.rs",
            include_str!("init/scenarios.rs"),
        ),
        file(
            "failover/.config/nextest.toml",
            include_str!("init/nextest.toml"),
        ),
        file("failover/.gitignore", include_str!("init/gitignore")),
    ]
}

/// A JSON string, which is also valid in TOML and YAML.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// The folder of the crate `quorate` in a checkout. If the checkout is in the repository, the path
/// is relative to the package, so that it works on other hosts too.
fn library(checkout: &Path, repository: &Path) -> Result<PathBuf, Problem> {
    let folder = checkout.join("harness/quorate");
    let library = folder.canonicalize().map_err(|error| {
        Problem::new(
            format!("cannot find the library in {}: {error}", folder.display()),
            "clone Quorate, and name that folder with `--rust`",
        )
    })?;
    let repository = repository.canonicalize().ok();
    let inside = repository.and_then(|top| library.strip_prefix(top).ok());
    Ok(inside.map_or_else(|| library.clone(), |path| Path::new("..").join(path)))
}

/// Creates all files, or none if one of them exists.
fn create_all(folder: &Path, files: &[File]) -> Result<(), String> {
    for (name, _) in files {
        let path = folder.join(name);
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
    for (name, text) in files {
        let path = folder.join(name);
        std::fs::write(&path, text)
            .map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    }
    Ok(())
}
