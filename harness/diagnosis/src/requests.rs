//! Detects from request samples whether a client was degraded at a given time.

use std::time::Duration;

use quorate_model::Moment;
use quorate_model::history::{History, Request};

/// The window over which a client's error rate is measured.
pub(crate) const WINDOW: Duration = Duration::from_secs(5);
/// The error rate at or above which a client counts as degraded.
const DEGRADED_ERROR_RATE: f64 = 0.1;

/// Whether API requests were degraded for two consecutive windows before `at`, with no failure
/// attributed to a server other than `machine`. A busy host can cause a single bad window.
pub(crate) fn loses_requests(machine: &str, history: &History, at: Moment) -> bool {
    [at - WINDOW, at].into_iter().all(|at| {
        let mut failed = just_before(history.clients.api_reads(), at).filter(|request| !request.ok);
        is_degraded(history.clients.api_reads(), at) == Some(true)
            && failed.all(|request| {
                request
                    .server
                    .as_ref()
                    .is_none_or(|server| server == machine)
            })
    })
}

/// Whether a client was degraded in the window before `at`, or `None` if no request ended in it.
pub(crate) fn is_degraded(requests: &[Request], at: Moment) -> Option<bool> {
    let ended = just_before(requests, at);
    let failed = ended.clone().filter(|request| !request.ok).count();
    let total = ended.count();
    (total > 0).then_some(failed as f64 >= DEGRADED_ERROR_RATE * total as f64)
}

/// Returns the requests that ended in the window before `at`.
fn just_before(requests: &[Request], at: Moment) -> impl Iterator<Item = &Request> + Clone {
    requests
        .iter()
        .filter(move |request| (at - WINDOW..=at).contains(&request.done))
}
