//! A generic polling loop that records an event whenever a server's state changes.

use std::time::Duration;

use async_trait::async_trait;
use quorate_model::event::EventKind;

use super::ObserverContext;

/// A server that can be polled.
#[async_trait]
pub(super) trait Server: Send {
    /// Sends one request, and returns an event for the response or failure. Returns `None` if the
    /// host could not send the request.
    ///
    /// Canceling this future closes the connection, because a late response would be stale.
    async fn ask(&mut self) -> Option<EventKind>;

    /// Whether two events describe the same state, even if their error messages differ.
    fn is_same(earlier: &EventKind, later: &EventKind) -> bool;

    /// Clears cached data, so that the next answer is up to date.
    fn forget(&mut self) {}
}

/// Polls until canceled. An unchanged state is repeated periodically to show that it is current.
pub(super) async fn poll<S: Server>(
    mut server: S,
    interval: Duration,
    mut context: ObserverContext,
) {
    let mut ticks = context.ticks(interval);
    let mut last: Option<(EventKind, u64)> = None;
    let mut due = false;
    loop {
        let answer = tokio::select! {
            biased;
            () = context.cancel.cancelled() => break,
            _ = context.refresh.changed() => {
                server.forget();
                last = None;
                due = true;
                continue;
            }
            _ = ticks.tick(), if !due => {
                due = true;
                continue;
            }
            answer = server.ask(), if due => answer,
        };
        due = false;
        let Some(answer) = answer else { continue };
        let period = context.period();
        let event = match &last {
            Some((earlier, _)) if !S::is_same(earlier, &answer) => answer,
            Some((_, recorded)) if *recorded == period => continue,
            Some((earlier, _)) => earlier.clone(),
            None => answer,
        };
        context.recorder.record(event.clone());
        last = Some((event, period));
    }
}
