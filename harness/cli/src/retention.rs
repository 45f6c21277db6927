//! The options for how long to keep old runs.

use std::error::Error;
use std::time::Duration;

use quorate_runner::run::retention::{AGE, Retention, SIZE, age, size};
use quorate_runner::series;

#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {
    /// After the run, delete runs older than this. `off` keeps all runs
    #[arg(long, env = "QUORATE_KEEP_AGE", value_name = "AGE", default_value = AGE, value_parser = age, hide_short_help = true)]
    keep_age: Duration,
    /// After the run, delete the oldest runs until the rest fit into this size. `off` keeps all
    /// runs
    #[arg(long, env = "QUORATE_KEEP_SIZE", value_name = "SIZE", default_value = SIZE, value_parser = size, hide_short_help = true)]
    keep_size: u64,
}

impl Args {
    /// Deletes old runs, and the series that have none left.
    pub(super) fn apply(&self) -> Result<(), Box<dyn Error>> {
        let retention = Retention {
            age: self.keep_age,
            size: self.keep_size,
        };
        retention.apply(&series::newest_runs())?;
        Ok(series::tidy()?)
    }
}
