//! Keeps a long-lived API connection on one master, although it goes through the load balancer.
//!
//! Whether a fault stalls a connection depends on the master behind it. With one connection per
//! master, the result no longer depends on where the load balancer happened to send a client.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use quorate_connector::{Connector, ReusedConnection};
use quorate_model::MachineName;
use quorate_model::slowness::slowness;
use tokio::time::{sleep, timeout};

use super::ANSWER_TIMEOUT;
use super::certificates::ServerCertificates;
use super::request::PATH;

/// The pause between two looks at the connection. It doubles while the master cannot be reached.
const MIN_PAUSE: Duration = Duration::from_millis(250);
const MAX_PAUSE: Duration = Duration::from_secs(8);

/// A connection, and the master that it should lead to.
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
        let mut pause = MIN_PAUSE;
        loop {
            sleep(pause * slowness()).await;
            if self.connection.certificate().is_none() || self.leads_to_master(&self.connection) {
                pause = MIN_PAUSE;
            } else if let Some(replacement) = self.connect_to_master().await {
                self.connection.replace_with(&replacement);
                pause = MIN_PAUSE;
            } else {
                pause = MAX_PAUSE.min(2 * pause);
            }
        }
    }

    /// A working connection to the master, if the load balancer offers one. Several connections
    /// are opened at once, so that both round robin and least-connections spread them.
    async fn connect_to_master(&self) -> Option<ReusedConnection> {
        let attempts = (0..2 * self.masters).map(|_| async {
            let candidate = ReusedConnection::new(self.connector.clone());
            let answer = timeout(ANSWER_TIMEOUT * slowness(), candidate.get(PATH)).await;
            let works = matches!(answer, Ok(Ok(status)) if status.is_success());
            (works && self.leads_to_master(&candidate)).then_some(candidate)
        });
        join_all(attempts).await.into_iter().flatten().next()
    }

    fn leads_to_master(&self, connection: &ReusedConnection) -> bool {
        let server = connection
            .certificate()
            .and_then(|certificate| self.certificates.machine(&certificate));
        server.as_deref() == Some(self.master.as_str())
    }
}
