//! Tracks requests that have been sent but not yet recorded, so that a check can wait for them.

use std::sync::{Arc, Mutex};

use quorate_model::ClientId;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::lock;

/// The client of each request, with a token that is canceled when the request ends.
#[derive(Debug, Clone, Default)]
pub(super) struct InFlightRequests(Arc<Mutex<Vec<(ClientId, CancellationToken)>>>);

impl InFlightRequests {
    /// Registers a request. Drop the returned guard when the request has been recorded.
    pub(super) fn add(&self, client: &ClientId) -> DropGuard {
        let ended = CancellationToken::new();
        let mut all = lock(&self.0);
        all.retain(|(_, ended)| !ended.is_cancelled());
        all.push((client.clone(), ended.clone()));
        ended.drop_guard()
    }

    /// Waits for the requests of these clients that are in flight now.
    pub(super) async fn ended(&self, clients: &[ClientId]) {
        let all = lock(&self.0).clone();
        for (_, ended) in all.iter().filter(|(client, _)| clients.contains(client)) {
            ended.cancelled().await;
        }
    }
}
