//! Tracks the health of a relay. A request that overlaps a relay problem says nothing about its
//! server.

use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use quorate_model::timeouts::timeout_multiplier;
use quorate_model::{Obstacle, Unknown};

use crate::lock;

/// A relay that sends no heartbeat for this long is considered frozen or disconnected.
const MAX_SILENCE: Duration = Duration::from_millis(1250);

fn silence_error() -> Unknown {
    Unknown::new(Obstacle::Quorate, "the machine is not responding")
}

#[derive(Default)]
pub(super) struct Health(Mutex<Activity>);

#[derive(Default)]
struct Activity {
    /// When the last frame arrived, or `None` if the relay is not running.
    last_frame: Option<Instant>,
    /// The latest problem, and when it was last seen.
    problem: Option<(Instant, Unknown)>,
}

impl Health {
    /// Records that a frame has arrived.
    pub(super) fn record_frame(&self) {
        self.activity().last_frame = Some(Instant::now());
    }

    pub(super) fn end(&self, reason: Unknown) {
        *self.activity() = Activity {
            last_frame: None,
            problem: Some((Instant::now(), reason)),
        };
    }

    /// Records a problem, unless the relay has already exited with a more relevant one.
    pub(super) fn note(&self, problem: String) {
        let mut activity = self.activity();
        if activity.last_frame.is_some() {
            activity.problem = Some((Instant::now(), Unknown::new(Obstacle::Quorate, problem)));
        }
    }

    pub(super) fn problem_since(&self, start: Instant) -> Option<Unknown> {
        let Activity {
            last_frame,
            problem,
        } = &*self.activity();
        match problem {
            Some((seen, problem)) => {
                (last_frame.is_none() || *seen >= start).then(|| problem.clone())
            }
            None => last_frame.is_none().then(silence_error),
        }
    }

    fn activity(&self) -> MutexGuard<'_, Activity> {
        let mut activity = lock(&self.0);
        if activity
            .last_frame
            .is_some_and(|received| received.elapsed() > MAX_SILENCE * timeout_multiplier())
        {
            activity.problem = Some((Instant::now(), silence_error()));
        }
        activity
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_invalidates_only_requests_in_flight() {
        let before = Instant::now() - 2 * MAX_SILENCE * timeout_multiplier();
        let health = Health(Mutex::new(Activity {
            last_frame: Some(before),
            problem: None,
        }));
        assert_eq!(health.problem_since(before), Some(silence_error()));
        health.record_frame();
        assert_eq!(health.problem_since(before), Some(silence_error()));
        assert_eq!(
            health.problem_since(Instant::now() + Duration::from_millis(1)),
            None
        );
    }
}
