//! Polls `/readyz` on each API server directly, and stores the server's certificate.
//!
//! The response has one line per health check, and `[-]` marks failed checks.
//! Source: staging/src/k8s.io/apiserver/pkg/server/healthz/healthz.go of Kubernetes.

use std::time::Duration;

use async_trait::async_trait;
use http::StatusCode;
use quorate_connector::{Connector, HttpConnection, RequestError};
use quorate_model::MachineName;
use quorate_model::event::{EventKind, Readyz};

use super::answer::{NoAnswerCause, answer_within};
use super::certificates::ServerCertificates;
use super::poll::Server;
use super::route::TIMEOUT;

pub(super) const INTERVAL: Duration = Duration::from_millis(500);

/// The API server of a master.
pub(super) struct ApiServer {
    pub(super) machine: MachineName,
    pub(super) connector: Connector,
    pub(super) certificates: ServerCertificates,
    pub(super) connection: Option<HttpConnection>,
}

impl ApiServer {
    /// Returns the HTTP status, and a description of the failure if the server is not ready.
    async fn readiness(&mut self) -> Result<(StatusCode, Option<String>), RequestError> {
        // The server may have restarted since the last request, so a failure on the old connection
        // is inconclusive.
        if let Some(mut open) = self.connection.take()
            && let Ok((status, body)) = open.get("/readyz").await
        {
            self.connection = Some(open);
            return Ok((status, describe_failure(status, &body)));
        }
        let mut new = self.connector.connect().await?;
        self.certificates.learn(&self.machine, new.certificate());
        let (status, body) = new.get("/readyz").await?;
        self.connection = Some(new);
        Ok((status, describe_failure(status, &body)))
    }
}

#[async_trait]
impl Server for ApiServer {
    async fn ask(&mut self) -> Option<EventKind> {
        let (status, error) = match answer_within(TIMEOUT, self.readiness()).await {
            Ok((status, problem)) => (Some(status.as_u16()), problem),
            Err(error) if error.cause == NoAnswerCause::Host => return None,
            Err(error) => (None, Some(error.reason)),
        };
        Some(EventKind::Readyz(Readyz {
            machine: self.machine.clone(),
            ready: error.is_none(),
            status,
            error,
        }))
    }

    fn is_same(earlier: &EventKind, later: &EventKind) -> bool {
        let is_unanswered =
            |what: &EventKind| matches!(what, EventKind::Readyz(Readyz { status: None, .. }));
        earlier == later || is_unanswered(earlier) && is_unanswered(later)
    }
}

fn describe_failure(status: StatusCode, body: &[u8]) -> Option<String> {
    if status.is_success() {
        return None;
    }
    let body = String::from_utf8_lossy(body);
    let failed: Vec<_> = body
        .lines()
        .filter_map(|line| line.strip_prefix("[-]")?.split(' ').next())
        .collect();
    let separator = if failed.is_empty() { "" } else { ": " };
    Some(format!(
        "HTTP status {}{separator}{}",
        status.as_u16(),
        failed.join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn problem_lists_failed_checks() {
        let body = "[+]ping ok\n[-]etcd failed: reason withheld\n[-]shutdown failed: reason withheld\nreadyz check failed";
        let problem = |status, body: &str| describe_failure(status, body.as_bytes());
        assert_eq!(problem(StatusCode::OK, "ok"), None);
        insta::assert_snapshot!(problem(StatusCode::INTERNAL_SERVER_ERROR, body).unwrap(), @"HTTP status 500: etcd, shutdown");
        insta::assert_snapshot!(problem(StatusCode::FORBIDDEN, "{}").unwrap(), @"HTTP status 403");
    }
}
