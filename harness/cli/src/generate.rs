//! The `quorate setup` subcommands that generate JSON Schemas, shell completions and man pages.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{CommandFactory, Subcommand};
use clap_complete::Shell;

use crate::schema::SchemaKind;
use crate::{Cli, Exit};

#[derive(Debug, Subcommand)]
pub(crate) enum Output {
    /// Print the JSON Schema of a file format
    Schema {
        /// File format to describe
        #[arg(value_enum, default_value = "scenario")]
        kind: SchemaKind,
    },
    /// Print a shell completion script
    Completions {
        /// Shell to generate completions for
        shell: Shell,
    },
    /// Write a man page for each command
    Manual {
        /// Output directory, such as ~/.local/share/man/man1
        directory: PathBuf,
    },
}

pub(crate) fn run(output: &Output) -> Exit {
    match output {
        Output::Schema { kind } => crate::print_text(&format!("{:#}\n", kind.schema())),
        Output::Completions { shell } => print_completions(*shell),
        Output::Manual { directory } => write_manual(directory),
    }
}

fn print_completions(shell: Shell) -> Exit {
    // Buffer the script, because clap_complete panics on write errors such as a closed pipe.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "quorate", &mut script);
    crate::print_text(&String::from_utf8(script)?)
}

/// Unhides the options that `-h` omits, because clap_mangen would drop their descriptions.
fn unhide_options(command: clap::Command) -> clap::Command {
    command
        .mut_args(|arg| arg.hide_short_help(false))
        .mut_subcommands(unhide_options)
}

fn write_manual(directory: &Path) -> Exit {
    let cli = unhide_options(Cli::command());
    std::fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(cli, directory))
        .map_err(|error| format!("cannot write to {}: {error}", directory.display()))?;
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_manual_covers_all_commands_and_hidden_options() {
        let directory = tempfile::tempdir().unwrap();
        let pages = directory.path().join("man1");
        assert_eq!(write_manual(&pages).unwrap(), ExitCode::SUCCESS);
        let overview = std::fs::read_to_string(pages.join("quorate.1")).unwrap();
        assert!(overview.contains("survives failures"), "{overview}");
        for command in Cli::command()
            .get_subcommands()
            .filter(|command| !command.is_hide_set())
        {
            let page = format!("quorate-{}.1", command.get_name());
            assert!(pages.join(&page).exists(), "{page} is missing");
        }
        let run = std::fs::read_to_string(pages.join("quorate-run.1")).unwrap();
        assert!(run.contains("instead of building one"), "{run}");
    }

    #[test]
    fn write_manual_error_names_the_directory() {
        let error = write_manual(Path::new("/dev/null/man1")).unwrap_err();
        assert!(error.to_string().contains("/dev/null/man1"), "{error}");
    }
}
