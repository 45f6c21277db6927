//! The `--accept` option, which all commands that can end with a gap share.

use std::path::PathBuf;

use quorate_model::gap::Accepted;
use quorate_syntax::{Problems, accept};

#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct AcceptArgs {
    /// Accept the gaps and findings in this YAML list, each with an `id` and a `reason`
    #[arg(id = "accept", long, env = "QUORATE_ACCEPT", value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
}

impl AcceptArgs {
    pub(crate) fn read(&self) -> Result<Accepted, Problems> {
        accept::read(self.file.as_deref())
    }
}
