//! The `--accept` option, which all commands that can end with a gap share.

use std::ffi::OsString;
use std::path::Path;

use quorate_model::gap::Accepted;
use quorate_syntax::{Problems, accept};

#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct AcceptArgs {
    /// Accept the gaps and findings in this YAML list, each with an `id` and a `reason`
    #[arg(id = "accept", long, env = "QUORATE_ACCEPT", value_name = "FILE")]
    file: Option<OsString>,
}

impl AcceptArgs {
    /// CI systems often set a variable to nothing instead of leaving it unset.
    pub(crate) fn file(&self) -> Option<&Path> {
        let file = self.file.as_ref().filter(|file| !file.is_empty());
        file.map(Path::new)
    }

    pub(crate) fn read(&self) -> Result<Accepted, Problems> {
        accept::read(self.file())
    }
}
