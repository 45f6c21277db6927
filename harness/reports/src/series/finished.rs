//! What a series keeps in memory about each of its runs.

use std::error::Error;
use std::path::{Path, PathBuf};

use quorate_engine::run::store::EVENTS;

use super::picture::Picture;
use super::weakness::{self, Sign};
use crate::event::Event;
use crate::history::{History, log};
use crate::report::Summary;

/// A run that has ended.
#[derive(Debug)]
pub(super) struct Finished {
    pub(super) folder: PathBuf,
    pub(super) summary: Summary,
    pub(super) picture: Picture,
    pub(super) signs: Vec<Sign>,
}

impl Finished {
    pub(super) fn read(folder: &Path) -> Result<Self, Box<dyn Error>> {
        Ok(Self::of(folder, &log::read(&folder.join(EVENTS))?.events))
    }

    pub(super) fn of(folder: &Path, events: &[Event]) -> Self {
        let summary = Summary::of(events);
        let history = History::of(events);
        Self {
            folder: folder.to_owned(),
            picture: Picture::of(&summary, &history),
            signs: weakness::signs(events, &summary, &history),
            summary,
        }
    }
}
