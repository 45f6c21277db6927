//! `quorate attach`: discovers an existing cluster and writes a cluster file for it.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::builder::NonEmptyStringValueParser;
use quorate_model::problem::Problem;
use quorate_model::{UserKubeconfig, output};

use crate::Exit;

/// Generate a cluster file for an existing cluster
///
/// Lists the nodes of the cluster that your kubeconfig points to. With --ssh or a Vagrantfile, also
/// inspects the machines, which enables more faults. Nothing is modified. Pass the resulting file to
/// `quorate run --cluster`. Quorate refuses to inject faults until you set `allow-disruption: true`
/// in the file.
#[derive(Debug, clap::Args)]
#[command(after_long_help = "\
Examples:
  quorate attach                                      # use ./Vagrantfile, or else the current context
  quorate attach --context staging                    # use a cluster without SSH
  quorate attach --ssh root@10.0.0.11,root@10.0.0.12  # use any machines reachable over SSH")]
pub(crate) struct Args {
    /// Directory that contains the cluster's Vagrantfile [default: the current one, if it has one]
    #[arg(value_name = "DIRECTORY")]
    directory: Option<PathBuf>,
    /// Comma-separated SSH destinations to inspect instead of a Vagrantfile's machines
    #[arg(long, value_name = "DESTINATION", value_delimiter = ',', num_args = 1.., conflicts_with = "directory")]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    ssh: Vec<String>,
    /// Path to a kubeconfig [default: that of a master with SSH or Vagrant, and otherwise kubectl's]
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Kubeconfig context to use
    #[arg(long, value_name = "NAME")]
    context: Option<String>,
    /// Path of the cluster file to create
    #[arg(long, short, value_name = "FILE", default_value = "cluster.yaml")]
    output: PathBuf,
}

pub(crate) async fn run(args: Args) -> Exit {
    let kubeconfig = UserKubeconfig {
        path: args.kubeconfig,
        context: args.context,
    };
    let has_logins =
        args.directory.is_some() || !args.ssh.is_empty() || Path::new("Vagrantfile").exists();
    let discovered = if has_logins {
        let directory = args.directory.unwrap_or_else(|| ".".into());
        quorate_attach::look(&directory, &args.ssh, &kubeconfig).await
    } else {
        quorate_attach::look_at_api(&kubeconfig).await
    };
    let mut found = discovered.map_err(|error| error.to_string())?;
    let canonical = |path: &Path| {
        std::path::absolute(path)
            .and_then(std::fs::canonicalize)
            .ok()
    };
    let output_directory = std::path::absolute(&args.output)
        .ok()
        .and_then(|path| canonical(path.parent()?));
    found.directory = found
        .directory
        .and_then(|directory| canonical(&directory))
        .filter(|directory| Some(directory) != output_directory.as_ref());
    found.kubeconfig.path = found.kubeconfig.path.and_then(|path| canonical(&path));
    let path = args.output.display();
    let text = found
        .to_yaml(&cluster_name(&args.output))
        .map_err(|error| error.to_string())?;
    // Never overwrite a cluster file, which may contain manual corrections.
    File::create_new(&args.output)
        .and_then(|mut file| file.write_all(text.as_bytes()))
        .map_err(|error| {
            Problem::new(
                format!("cannot write {path}: {error}"),
                "choose a different path with `--output`",
            )
        })?;
    if let Err(problems) = quorate_syntax::cluster_file::load(&args.output, &text) {
        let problems = problems.brief();
        return Err(format!(
            "wrote {path}, but you must edit it before you can use it\n{problems}"
        )
        .into());
    }
    let power = if found.has_power() {
        ""
    } else {
        " To test the loss of a machine, add `power`."
    };
    let _ = write!(
        output::stdout(),
        "{text}\nwrote {path}. Next steps:\n  1. Review the file. Set `allow-disruption: true` only if you can \
         afford to lose the cluster.{power}\n  \
         2. quorate check --cluster {path}\n  \
         3. quorate run SCENARIO --cluster {path}\n"
    );
    Ok(ExitCode::SUCCESS)
}

/// Derives the cluster's name from the directory that contains the cluster file.
fn cluster_name(path: &Path) -> String {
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
