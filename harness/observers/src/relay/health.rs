//! Whether a relay has worked. While it does not, a request says nothing about its server.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use quorate_model::slowness::slowness;

/// A relay that sends no heartbeat for this long is frozen, or cut off from this host.
const LONGEST_SILENCE: Duration = Duration::from_millis(1250);
const SILENT: &str = "the machine does not answer";

#[derive(Default)]
pub(super) struct Health(Mutex<Signs>);

#[derive(Default)]
struct Signs {
    /// When the last frame arrived, if the relay runs.
    heard: Option<Instant>,
    /// The latest problem, and when it was last seen.
    problem: Option<(Instant, String)>,
}

impl Health {
    /// Notes that a frame has arrived.
    pub(super) fn hear(&self) {
        self.signs().heard = Some(Instant::now());
    }

    pub(super) fn end(&self, reason: String) {
        *self.signs() = Signs {
            heard: None,
            problem: Some((Instant::now(), reason)),
        };
    }

    /// Notes a problem, unless the end of the relay explains it.
    pub(super) fn note(&self, problem: String) {
        let mut signs = self.signs();
        if signs.heard.is_some() {
            signs.problem = Some((Instant::now(), problem));
        }
    }

    pub(super) fn problem_since(&self, start: Instant) -> Option<String> {
        let Signs { heard, problem } = &*self.signs();
        match problem {
            Some((seen, problem)) => (heard.is_none() || *seen >= start).then(|| problem.clone()),
            None => heard.is_none().then(|| SILENT.to_owned()),
        }
    }

    fn signs(&self) -> MutexGuard<'_, Signs> {
        let mut signs = lock(&self.0);
        if signs
            .heard
            .is_some_and(|it| it.elapsed() > LONGEST_SILENCE * slowness())
        {
            signs.problem = Some((Instant::now(), SILENT.to_owned()));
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
        let before = Instant::now() - 2 * LONGEST_SILENCE * slowness();
        let health = Health(Mutex::new(Signs {
            heard: Some(before),
            problem: None,
        }));
        assert_eq!(health.problem_since(before).as_deref(), Some(SILENT));
        health.hear();
        assert_eq!(health.problem_since(before).as_deref(), Some(SILENT));
        assert_eq!(
            health.problem_since(Instant::now() + Duration::from_millis(1)),
            None
        );
    }
}
