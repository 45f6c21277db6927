//! `quorate schema`: prints the JSON Schemas of all file and output formats.

use crate::Exit;
use crate::schemas::Kind;

/// Print the JSON Schema of a file format
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Format
    #[arg(value_enum, default_value = "scenario")]
    kind: Kind,
}

pub(crate) fn run(args: &Args) -> Exit {
    crate::print_text(&format!("{:#}\n", args.kind.schema()))
}
