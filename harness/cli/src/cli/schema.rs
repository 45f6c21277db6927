//! `quorate schema`: prints the JSON Schemas of all file and output formats.

use super::Exit;
use crate::schema::Kind;

/// Print the JSON Schema of a file format
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Format
    #[arg(value_enum, default_value = "scenario")]
    kind: Kind,
}

pub(crate) fn run(args: &Args) -> Exit {
    super::print_text(&format!("{:#}\n", args.kind.schema()))
}
