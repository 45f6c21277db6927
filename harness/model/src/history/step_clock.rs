//! The clock used for display. Events count from the start of the run, but messages and reports
//! count from the start of the first step.

use crate::Moment;
use crate::event::{Event, EventKind};

/// Converts run times to display times. The two are equal until the first step begins.
#[derive(Debug, Clone, Copy, Default)]
pub struct StepClock {
    first_step: Option<Moment>,
}

impl StepClock {
    /// Creates the clock for a run from its events.
    pub fn from_events(events: &[Event]) -> Self {
        let mut clock = Self::default();
        events.iter().for_each(|event| clock.apply(event));
        clock
    }

    /// Creates a clock that reads zero at `first_step`.
    pub fn starting_at(first_step: Option<Moment>) -> Self {
        Self { first_step }
    }

    /// Starts the clock if `event` begins the first step.
    pub fn apply(&mut self, event: &Event) {
        if let EventKind::SpanStarted { step: Some(_), .. } = event.kind {
            self.first_step.get_or_insert(event.at);
        }
    }

    /// Returns when the first step began, or `None` if it has not begun.
    pub fn first_step(self) -> Option<Moment> {
        self.first_step
    }

    /// Returns the seconds from the first step to `at`, which is negative for earlier moments.
    pub fn seconds(self, at: Moment) -> f64 {
        at.offset_from(self.first_step.unwrap_or_default())
    }

    /// Formats `at` as seconds since the first step, such as `84.4 s`.
    pub fn show(self, at: Moment) -> String {
        format!("{:.1} s", self.seconds(at)).replace("-0.0", "0.0")
    }

    /// Converts a display time back to a run time. The inverse of [`seconds`](Self::seconds).
    pub fn time_of(self, seconds: f64) -> Moment {
        Moment::from_secs(self.first_step.unwrap_or_default().since_start() + seconds)
    }
}
