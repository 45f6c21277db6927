//! `quorate attach`: describes a cluster that somebody else built, so that scenarios can run on it.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::builder::NonEmptyStringValueParser;
use quorate_model::output;
use quorate_model::problem::Problem;
use quorate_runner::attach;

use crate::Exit;

/// Describe your own cluster in a file, so that scenarios can run on it
///
/// Looks at the machines of the Vagrantfile in this directory, changes nothing, and writes what it
/// finds to a cluster file for `quorate run --cluster`. Quorate injects no faults until you set
/// `allow-disruption: true` there.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Directory with the Vagrantfile of the cluster
    #[arg(value_name = "DIRECTORY", default_value = ".")]
    directory: PathBuf,
    /// Log in to these machines instead, for example root@10.0.0.11,root@10.0.0.12
    #[arg(long, value_name = "DESTINATION", value_delimiter = ',', num_args = 1.., conflicts_with = "directory")]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    ssh: Vec<String>,
    /// Kubeconfig of an administrator [default: the one on a master]
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// File to write
    #[arg(long, short, value_name = "FILE", default_value = "cluster.yaml")]
    output: PathBuf,
}

pub(crate) async fn run(args: Args) -> Exit {
    let found = attach::look(&args.directory, &args.ssh, args.kubeconfig.as_deref()).await;
    let mut found = found.map_err(|error| error.to_string())?;
    let here = |path: &Path| {
        std::path::absolute(path)
            .and_then(std::fs::canonicalize)
            .ok()
    };
    let own_directory = std::path::absolute(&args.output)
        .ok()
        .and_then(|path| here(path.parent()?));
    found.directory = found
        .directory
        .and_then(|directory| here(&directory))
        .filter(|directory| Some(directory) != own_directory.as_ref());
    found.kubeconfig = found.kubeconfig.and_then(|path| here(&path));
    let path = args.output.display();
    // An existing file may have been corrected by hand.
    let text = found
        .to_yaml(&name(&args.output))
        .map_err(|error| error.to_string())?;
    File::create_new(&args.output)
        .and_then(|mut file| file.write_all(text.as_bytes()))
        .map_err(|error| {
            Problem::new(
                format!("cannot write {path}: {error}"),
                "name another file with `--output`",
            )
        })?;
    let _ = write!(
        output::stdout(),
        "{text}\nwrote {path}. Next steps:\n  1. Read it, and write `allow-disruption: true` if you can afford to lose the cluster.\n  \
         2. quorate run SCENARIO --cluster {path}\n"
    );
    Ok(ExitCode::SUCCESS)
}

/// The cluster gets the name of the directory that its file is in.
fn name(path: &Path) -> String {
    let path = std::path::absolute(path).unwrap_or_default();
    let directory = path
        .parent()
        .and_then(Path::file_name)
        .unwrap_or_default()
        .to_string_lossy()
        .to_lowercase();
    let name: String = directory
        .chars()
        .map(|c| if c.is_ascii_alphanumeric() { c } else { '-' })
        .collect();
    let name: String = name.trim_matches('-').chars().take(60).collect();
    if name.is_empty() {
        "cluster".to_owned()
    } else {
        name
    }
}
