//! The subcommands of `quorate setup` that make JSON Schemas, shell completions and manual pages.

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
        /// Format
        #[arg(value_enum, default_value = "scenario")]
        kind: SchemaKind,
    },
    /// Print the completions for a shell
    Completions {
        /// Your shell
        shell: Shell,
    },
    /// Write a manual page for each command
    Manual {
        /// The directory for the pages, such as ~/.local/share/man/man1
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
    // clap_complete panics if it cannot write, for example to a closed pipe.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "quorate", &mut script);
    crate::print_text(&String::from_utf8(script)?)
}

/// clap_mangen would leave out the description of every option that `-h` hides.
fn without_hidden_options(command: clap::Command) -> clap::Command {
    command
        .mut_args(|arg| arg.hide_short_help(false))
        .mut_subcommands(without_hidden_options)
}

fn write_manual(directory: &Path) -> Exit {
    let cli = without_hidden_options(Cli::command());
    std::fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(cli, directory))
        .map_err(|error| format!("cannot write to {}: {error}", directory.display()))?;
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_describes_every_command_and_its_rare_options() {
        let directory = tempfile::tempdir().unwrap();
        let pages = directory.path().join("man1");
        write_manual(&pages).unwrap();
        let overview = std::fs::read_to_string(pages.join("quorate.1")).unwrap();
        assert!(overview.contains("survives failures"), "{overview}");
        for command in Cli::command()
            .get_subcommands()
            .filter(|it| !it.is_hide_set())
        {
            let page = format!("quorate-{}.1", command.get_name());
            assert!(pages.join(&page).exists(), "{page} is missing");
        }
        let run = std::fs::read_to_string(pages.join("quorate-run.1")).unwrap();
        assert!(run.contains("instead of building one"), "{run}");
    }

    #[test]
    fn a_directory_that_cannot_be_created_is_named() {
        let error = write_manual(Path::new("/dev/null/man1")).unwrap_err();
        assert!(error.to_string().contains("/dev/null/man1"), "{error}");
    }
}
