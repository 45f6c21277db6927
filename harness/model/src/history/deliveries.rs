//! The gaps in the long-lived watch that should deliver each of Quorate's API writes.

use super::api::ended_since;
use super::{History, MIN_OUTAGE, Pause, Periods};
use crate::Moment;
use crate::event::{EventKind, StreamState};

/// The delivery record of the long-lived watch that should deliver each of Quorate's API writes.
#[derive(Debug, Default, Clone)]
pub struct WatchDeliveries {
    /// Whether the watch has been up to date at least once.
    pub begun: bool,
    /// When the watch last reported its state.
    pub reported: Moment,
    /// The start of the current gap in delivery, or `None` if the watch is up to date.
    pub gap_since: Option<Moment>,
    /// Earlier gaps in delivery, as (start, end).
    pub gaps: Vec<(Moment, Moment)>,
    /// The times at which the watch was disconnected.
    pub cuts: Vec<Moment>,
    /// The number of acknowledged writes that were never delivered.
    pub missed: u64,
    /// The number of duplicate deliveries.
    pub repeated: u64,
    /// The number of times that the watch could not resume and had to relist.
    pub relisted: u64,
    /// The latest error that disconnected the watch.
    pub error: Option<String>,
}

impl WatchDeliveries {
    pub(super) fn record(&mut self, at: Moment, what: &EventKind) {
        let EventKind::Stream {
            state,
            gap,
            missed,
            repeated,
            relisted,
            error,
            ..
        } = what
        else {
            return;
        };
        self.reported = at;
        self.missed = *missed;
        self.repeated = *repeated;
        self.relisted = *relisted;
        if error.is_some() {
            self.error.clone_from(error);
        }
        if *state == StreamState::Cut {
            self.cuts.push(at);
        }
        if *state != StreamState::Delivering {
            self.gap_since.get_or_insert(at - *gap);
            return;
        }
        let gap_start = if gap.is_zero() {
            self.gap_since
        } else {
            Some(at - *gap)
        };
        if let Some(start) = gap_start
            && self.begun
        {
            self.gaps.push((start, at));
        }
        self.begun = true;
        self.gap_since = None;
    }
}

impl History {
    /// Returns the periods within `from..to` in which the long-lived watch was not known to
    /// deliver.
    pub fn watch_gaps(&self, from: Moment, to: Moment) -> Periods {
        let mut gaps = self.deliveries.gaps.clone();
        if let Some(start) = self.deliveries.gap_since
            && self.deliveries.begun
        {
            gaps.push((start, to));
        }
        // During an API outage there are no writes to deliver, so the watch cannot detect a gap
        // itself. Count the parts of each outage in which no write succeeded.
        for outage in Pause::among(self.clients.api_reads(), from, to) {
            let write_times = ended_since(self.clients.api_writes(), outage.start)
                .iter()
                .take_while(|write| write.done <= outage.end)
                .filter(|write| write.ok)
                .map(|write| write.done);
            let mut start = outage.start;
            for end in write_times.chain([outage.end]) {
                if end - start >= MIN_OUTAGE {
                    gaps.push((start, end));
                }
                start = end;
            }
        }
        gaps.into_iter()
            .map(|(start, end)| start.max(from)..end.min(to))
            .collect()
    }
}
