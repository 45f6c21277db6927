//! Tracks requests that have been sent but not yet recorded, so that a check can wait for them.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate_model::ClientId;
use tokio_util::sync::{CancellationToken, DropGuard};

/// The client of each request, with a token that is canceled when the request ends.
#[derive(Debug, Clone, Default)]
pub(super) struct InFlightRequests(Arc<Mutex<Vec<(ClientId, CancellationToken)>>>);

impl InFlightRequests {
    /// Registers a request. Drop the returned guard when the request has been recorded.
    pub(super) fn add(&self, client: &ClientId) -> DropGuard {
        let ended = CancellationToken::new();
        let mut all = self.all();
        all.retain(|(_, ended)| !ended.is_cancelled());
        all.push((client.clone(), ended.clone()));
        ended.drop_guard()
    }

    /// Waits for the requests of these clients that are in flight now.
    pub(super) async fn ended(&self, clients: &[ClientId]) {
        let all = self.all().clone();
        for (_, ended) in all.iter().filter(|(client, _)| clients.contains(client)) {
            ended.cancelled().await;
        }
    }

    fn all(&self) -> MutexGuard<'_, Vec<(ClientId, CancellationToken)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
