//! The clock that people read. Events count from the start of the run, but all that is shown counts
//! from the first step.

use crate::Moment;
use crate::event::{Event, EventKind};

/// Converts the times of events into those that are shown. Until a step has begun, they are the same.
#[derive(Debug, Clone, Copy, Default)]
pub struct StepClock {
    first_step: Option<Moment>,
}

impl StepClock {
    /// The clock of the run with these events.
    pub fn of(events: &[Event]) -> Self {
        let mut clock = Self::default();
        events.iter().for_each(|event| clock.apply(event));
        clock
    }

    /// A clock that starts at this time of the run.
    pub fn starting_at(first_step: Option<Moment>) -> Self {
        Self { first_step }
    }

    /// Starts the clock if this event begins the first step.
    pub fn apply(&mut self, event: &Event) {
        if let EventKind::SpanStarted { step: Some(_), .. } = event.what {
            self.first_step.get_or_insert(event.at);
        }
    }

    /// When the first step began, if it has.
    pub fn first_step(self) -> Option<Moment> {
        self.first_step
    }

    /// The seconds that it shows at a time of the run. Before the first step, they are negative.
    pub fn seconds(self, at: Moment) -> f64 {
        at.offset_from(self.first_step.unwrap_or_default())
    }

    /// The same as text, such as `84.4 s`.
    pub fn show(self, at: Moment) -> String {
        format!("{:.1} s", self.seconds(at)).replace("-0.0", "0.0")
    }

    /// The time of the run at which it shows these seconds.
    pub fn time_of(self, seconds: f64) -> Moment {
        Moment::from_secs(self.first_step.unwrap_or_default().since_start() + seconds)
    }
}
