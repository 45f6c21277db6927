//! Polls the readiness of each API server directly, and stores its certificate.
//!
//! The answer has one line for each check of the server, and `[-]` marks those that failed.
//! Source: staging/src/k8s.io/apiserver/pkg/server/healthz/healthz.go of Kubernetes.

use std::time::Duration;

use async_trait::async_trait;
use http::StatusCode;
use quorate_connector::{Connection, Connector, RequestError};

use super::certificates::ServerCertificates;
use super::poll::{NoAnswer, Server};
use crate::event::{Readyz, What};

pub(super) const INTERVAL: Duration = Duration::from_millis(500);

/// The API server of a master.
pub(super) struct ApiServer {
    pub(super) machine: String,
    pub(super) connector: Connector,
    pub(super) certificates: ServerCertificates,
}

#[async_trait]
impl Server for ApiServer {
    type Answer = (StatusCode, Option<String>);

    async fn ask(&mut self, connection: &mut Option<Connection>) -> Result<Self::Answer, RequestError> {
        if let Some(open) = connection.as_mut() {
            // The server may have restarted since the last request, so a failure on the old connection proves nothing.
            if let Ok((status, body)) = open.get("/readyz").await {
                return Ok((status, problem(status, &body)));
            }
        }
        let new = connection.insert(self.connector.connect().await?);
        self.certificates.learn(&self.machine, new.certificate());
        let (status, body) = new.get("/readyz").await?;
        Ok((status, problem(status, &body)))
    }

    fn event(&self, answer: Result<&Self::Answer, &NoAnswer>) -> What {
        let (status, error) = match answer {
            Ok((status, problem)) => (Some(status.as_u16()), problem.clone()),
            Err(error) => (None, Some(error.reason.clone())),
        };
        What::Readyz(Readyz { machine: self.machine.clone(), ready: error.is_none(), status, error })
    }
}

fn problem(status: StatusCode, body: &[u8]) -> Option<String> {
    if status.is_success() {
        return None;
    }
    let body = String::from_utf8_lossy(body);
    let failed: Vec<_> = body.lines().filter_map(|line| line.strip_prefix("[-]")?.split(' ').next()).collect();
    let separator = if failed.is_empty() { "" } else { ": " };
    Some(format!("HTTP status {}{separator}{}", status.as_u16(), failed.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_checks_are_named() {
        let body =
            "[+]ping ok\n[-]etcd failed: reason withheld\n[-]shutdown failed: reason withheld\nreadyz check failed";
        for (status, body, expected) in [
            (StatusCode::OK, "ok", None),
            (StatusCode::INTERNAL_SERVER_ERROR, body, Some("HTTP status 500: etcd, shutdown")),
            (StatusCode::FORBIDDEN, "{}", Some("HTTP status 403")),
        ] {
            assert_eq!(problem(status, body.as_bytes()).as_deref(), expected);
        }
    }
}
