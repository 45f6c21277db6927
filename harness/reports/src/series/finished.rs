//! What a series keeps in memory about each of its runs.

use std::error::Error;
use std::path::{Path, PathBuf};

use quorate_model::event::Event;
use quorate_model::history::log;
use quorate_model::record::EVENTS;

use crate::report::Summary;

/// A run that has ended.
#[derive(Debug)]
pub struct Finished {
    /// Its folder.
    pub folder: PathBuf,
    /// Its verdict and its numbers.
    pub summary: Summary,
}

impl Finished {
    /// Reads the events in the folder of a run.
    pub fn read(folder: &Path) -> Result<Self, Box<dyn Error>> {
        Ok(Self::of(folder, &log::read(&folder.join(EVENTS))?.events))
    }

    pub(super) fn of(folder: &Path, events: &[Event]) -> Self {
        Self {
            folder: folder.to_owned(),
            summary: Summary::of(events),
        }
    }
}
