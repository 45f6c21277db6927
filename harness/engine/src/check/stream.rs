//! Whether a long watch through the balancer is continuous: it misses nothing, repeats nothing, and
//! has no long gap.

use std::time::Duration;

use super::invariant::Violation;
use crate::history::History;
use crate::syntax::duration::format_duration;

/// How many writes the watch missed, if any.
pub(super) fn missed(history: &History) -> Option<String> {
    let missed = history.stream.missed;
    (missed > 0).then(|| {
        format!(
            "the watch through the balancer did not deliver {missed} acknowledged writes to the API"
        )
    })
}

/// How many changes the watch repeated, if any.
pub(super) fn repeated(history: &History) -> Option<String> {
    let repeated = history.stream.repeated;
    (repeated > 0)
        .then(|| format!("the watch through the balancer delivered {repeated} changes twice"))
}

/// A gap of the watch that is too long, if there is one.
pub(super) fn gap(bound: Duration, history: &History, since: f64) -> Option<Violation> {
    let mut gaps = history.watch_gaps(since, history.now).into_iter();
    let (from, to) = gaps.find(|(from, to)| to - from >= bound.as_secs_f64())?;
    let seconds = to - from;
    let limit = format_duration(bound);
    let error = history
        .stream
        .error
        .as_deref()
        .unwrap_or("it was connected, but delivered nothing");
    let message = format!(
        "the watch through the balancer delivered nothing for {seconds:.1} s (limit {limit}); last error: {error}"
    );
    Some(Violation {
        message,
        began: Some(from),
    })
}
