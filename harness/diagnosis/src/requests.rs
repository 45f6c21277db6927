//! Whether a client was in trouble at some time.

use std::time::Duration;

use quorate_model::Moment;
use quorate_model::history::{History, Request};

/// The requests in this time show whether a client is in trouble.
pub(crate) const WINDOW: Duration = Duration::from_secs(5);
/// A client is in trouble if this share of them fails.
const DEGRADED_ERROR_RATE: f64 = 0.1;

/// Whether requests to the API had kept failing up to this time, and none of them had reached another
/// machine. One bad moment is not enough: a busy host has those too.
pub(crate) fn loses_requests(machine: &str, history: &History, at: Moment) -> bool {
    [at - WINDOW, at].into_iter().all(|at| {
        let mut failed = just_before(&history.requests, at).filter(|it| !it.ok);
        is_degraded(&history.requests, at) == Some(true)
            && failed.all(|it| it.server.as_ref().is_none_or(|it| it == machine))
    })
}

/// Whether a client was in trouble just before this time. `None` if none of its requests ended then.
pub(crate) fn is_degraded(requests: &[Request], at: Moment) -> Option<bool> {
    let ended = just_before(requests, at);
    let failed = ended.clone().filter(|it| !it.ok).count();
    let all = ended.count();
    (all > 0).then_some(failed as f64 >= DEGRADED_ERROR_RATE * all as f64)
}

/// The requests that ended just before this time.
fn just_before(requests: &[Request], at: Moment) -> impl Iterator<Item = &Request> + Clone {
    requests
        .iter()
        .filter(move |it| (at - WINDOW..=at).contains(&it.done))
}
