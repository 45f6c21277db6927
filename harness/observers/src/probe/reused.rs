//! Pins a long-lived API connection through the load balancer to one master.
//!
//! Whether a fault stalls a connection depends on the master behind it. With one connection per
//! master, the result no longer depends on where the load balancer happened to send a client.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use quorate_connector::{Connector, ReusedConnection};
use quorate_model::MachineName;
use quorate_model::timeouts::timeout_multiplier;
use tokio::time::{sleep, timeout};

use super::ANSWER_TIMEOUT;
use super::certificates::ServerCertificates;
use super::request::PATH;

/// The interval between checks of the connection. Doubles while the master is unreachable.
const MIN_INTERVAL: Duration = Duration::from_millis(250);
const MAX_INTERVAL: Duration = Duration::from_secs(8);

/// A connection, and the master that it is pinned to.
pub(super) struct PinnedConnection {
    pub(super) connection: Arc<ReusedConnection>,
    pub(super) master: MachineName,
    /// The number of masters behind the load balancer.
    pub(super) masters: usize,
    pub(super) connector: Connector,
    pub(super) certificates: ServerCertificates,
}

impl PinnedConnection {
    /// Moves the connection back to its master whenever it leads to another one. Never returns.
    ///
    /// A connection to the right master is never touched, so it hangs for as long as a real
    /// client's would. The client then reconnects to any master, also like a real one.
    pub(super) async fn maintain(&self) {
        let mut interval = MIN_INTERVAL;
        loop {
            sleep(interval * timeout_multiplier()).await;
            if self.connection.certificate().is_none() || self.leads_to_master(&self.connection) {
                interval = MIN_INTERVAL;
            } else if let Some(replacement) = self.connect_to_master().await {
                self.connection.replace_with(&replacement);
                interval = MIN_INTERVAL;
            } else {
                interval = MAX_INTERVAL.min(2 * interval);
            }
        }
    }

    /// A working connection to the master, if the load balancer offers one. Several connections
    /// are opened at once, so that both round robin and least-connections spread them.
    async fn connect_to_master(&self) -> Option<ReusedConnection> {
        let attempts = (0..2 * self.masters).map(|_| async {
            let candidate = ReusedConnection::new(self.connector.clone());
            let answer = timeout(ANSWER_TIMEOUT * timeout_multiplier(), candidate.get(PATH)).await;
            let works = matches!(answer, Ok(Ok(status)) if status.is_success());
            (works && self.leads_to_master(&candidate)).then_some(candidate)
        });
        join_all(attempts).await.into_iter().flatten().next()
    }

    fn leads_to_master(&self, connection: &ReusedConnection) -> bool {
        let server = connection
            .certificate()
            .and_then(|certificate| self.certificates.machine(&certificate));
        server.as_ref() == Some(&self.master)
    }
}
