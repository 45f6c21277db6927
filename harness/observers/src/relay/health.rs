//! Whether a relay has worked. While it does not, a request says nothing about its server.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use quorate_model::slowness::slowness;
use quorate_model::{Obstacle, Unknown};

/// A relay that sends no heartbeat for this long is frozen, or cut off from this host.
const MAX_SILENCE: Duration = Duration::from_millis(1250);

fn silent() -> Unknown {
    Unknown::new(Obstacle::Quorate, "the machine does not answer")
}

#[derive(Default)]
pub(super) struct Health(Mutex<Activity>);

#[derive(Default)]
struct Activity {
    /// When the last frame arrived, if the relay runs.
    heard: Option<Instant>,
    /// The latest problem, and when it was last seen.
    problem: Option<(Instant, Unknown)>,
}

impl Health {
    /// Notes that a frame has arrived.
    pub(super) fn record_frame(&self) {
        self.signs().heard = Some(Instant::now());
    }

    pub(super) fn end(&self, reason: Unknown) {
        *self.signs() = Activity {
            heard: None,
            problem: Some((Instant::now(), reason)),
        };
    }

    /// Notes a problem, unless the end of the relay explains it.
    pub(super) fn note(&self, problem: String) {
        let mut signs = self.signs();
        if signs.heard.is_some() {
            signs.problem = Some((Instant::now(), Unknown::new(Obstacle::Quorate, problem)));
        }
    }

    pub(super) fn problem_since(&self, start: Instant) -> Option<Unknown> {
        let Activity { heard, problem } = &*self.signs();
        match problem {
            Some((seen, problem)) => (heard.is_none() || *seen >= start).then(|| problem.clone()),
            None => heard.is_none().then(silent),
        }
    }

    fn signs(&self) -> MutexGuard<'_, Activity> {
        let mut signs = lock(&self.0);
        if signs
            .heard
            .is_some_and(|it| it.elapsed() > MAX_SILENCE * slowness())
        {
            signs.problem = Some((Instant::now(), silent()));
        }
        signs
    }
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silence_spoils_the_requests_that_were_under_way_but_no_later_ones() {
        let before = Instant::now() - 2 * MAX_SILENCE * slowness();
        let health = Health(Mutex::new(Activity {
            heard: Some(before),
            problem: None,
        }));
        assert_eq!(health.problem_since(before), Some(silent()));
        health.record_frame();
        assert_eq!(health.problem_since(before), Some(silent()));
        assert_eq!(
            health.problem_since(Instant::now() + Duration::from_millis(1)),
            None
        );
    }
}
