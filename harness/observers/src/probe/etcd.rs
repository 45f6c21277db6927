//! Polls the status of each etcd member through its JSON gateway.
//!
//! The gateway encodes 64-bit integers as strings:
//! <https://etcd.io/docs/v3.4/dev-guide/api_grpc_gateway/>.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use bytes::Bytes;
use quorate_connector::{Connector, HttpConnection, RequestError};
use quorate_model::MachineName;
use quorate_model::event::{Etcd, EventKind, Silence};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::answer::{NoAnswerCause, answer_within};
use super::poll::Server;
use super::route::{Route, TIMEOUT};
use crate::lock;

pub(super) const INTERVAL: Duration = Duration::from_millis(250);
/// How long the number of members is cached, which saves requests.
const MEMBERS_AGE: Duration = Duration::from_secs(1);

#[derive(Debug, Deserialize)]
struct Header {
    member_id: String,
    #[serde(default)]
    revision: String,
    #[serde(default)]
    raft_term: String,
}

#[derive(Debug, Deserialize)]
struct Response {
    header: Header,
    #[serde(default)]
    leader: String,
    #[serde(default)]
    errors: Vec<String>,
}

#[derive(Debug, Deserialize)]
struct Members {
    members: Vec<serde_json::Value>,
}

/// An etcd member.
#[derive(Clone)]
pub(super) struct Member {
    pub(super) machine: MachineName,
    route: Route,
    /// The connector, direct or relayed, through which the member last responded.
    connector: Arc<Mutex<Connector>>,
}

impl Member {
    pub(super) fn new(machine: MachineName, route: Route) -> Self {
        Self {
            machine,
            connector: Arc::new(Mutex::new(route.direct.clone())),
            route,
        }
    }

    /// Returns the connector through which the member last responded.
    pub(super) fn connector(&self) -> Connector {
        lock(&self.connector).clone()
    }

    /// The member's latest revision.
    pub(super) async fn revision(&self) -> Result<u64, RequestError> {
        let response: Response = post(
            &mut self.connector().connect().await?,
            "/v3/maintenance/status",
        )
        .await?;
        Ok(response.header.revision.parse().unwrap_or_default())
    }

    /// Requests the member's status. Also requests the member count, unless `members` provides it.
    async fn status(
        &self,
        connection: &mut HttpConnection,
        members: Option<usize>,
    ) -> Result<Etcd, RequestError> {
        let Response {
            header,
            leader,
            errors,
        } = post(connection, "/v3/maintenance/status").await?;
        let members = match members {
            Some(members) => members,
            None => post::<Members>(connection, "/v3/cluster/member/list")
                .await?
                .members
                .len(),
        };
        let leader = format_member_id(&leader);
        Ok(Etcd {
            machine: self.machine.clone(),
            healthy: errors.is_empty() && leader.is_some(),
            member: format_member_id(&header.member_id),
            leader,
            members: Some(members),
            term: header.raft_term.parse().ok(),
            revision: header.revision.parse().ok(),
            alarms: parse_alarms(&errors),
            error: (!errors.is_empty()).then(|| errors.join("; ").trim().to_owned()),
            silence: None,
        })
    }

    /// Requests the member's status over a new connection.
    async fn connect(&self) -> Result<(HttpConnection, Etcd), (Silence, String)> {
        let request = self.route.ask(|connector| async move {
            let mut connection = connector.connect().await?;
            let status = self.status(&mut connection, None).await?;
            Ok((connector, connection, status))
        });
        let (connector, connection, status) = request.await?;
        *lock(&self.connector) = connector;
        Ok((connection, status))
    }
}

/// Polls a member.
pub(super) struct Poller {
    member: Member,
    connection: Option<HttpConnection>,
    /// The cached member count, and when it was fetched.
    members: Option<(Instant, usize)>,
    /// Whether a connection from the member's own machine was refused, so etcd is not running.
    is_down: bool,
}

impl Poller {
    pub(super) fn new(member: Member) -> Self {
        Self {
            member,
            connection: None,
            members: None,
            is_down: false,
        }
    }

    async fn status(&mut self) -> Result<Etcd, (Silence, String)> {
        // A failure on a reused connection is inconclusive, so fall through and reconnect.
        if let Some(mut connection) = self.connection.take() {
            self.members
                .take_if(|(since, _)| since.elapsed() >= MEMBERS_AGE);
            let members = self.members.map(|(_, members)| members);
            if let Ok(status) =
                answer_within(TIMEOUT, self.member.status(&mut connection, members)).await
            {
                self.connection = Some(connection);
                self.members = self
                    .members
                    .or(status.members.map(|members| (Instant::now(), members)));
                return Ok(status);
            }
        }
        // Avoid going through the relay on every poll of a member that is known to be stopped.
        if self.is_down
            && let Err(error) = answer_within(TIMEOUT, self.member.route.direct.connect()).await
            && error.cause == NoAnswerCause::Refused
        {
            return Err((Silence::Down, error.reason));
        }
        let connected = self.member.connect().await;
        self.is_down = matches!(connected, Err((Silence::Down, _)));
        let (connection, status) = connected?;
        self.connection = Some(connection);
        Ok(status)
    }
}

#[async_trait]
impl Server for Poller {
    async fn ask(&mut self) -> Option<EventKind> {
        Some(EventKind::Etcd(self.status().await.unwrap_or_else(
            |(silence, reason)| Etcd {
                machine: self.member.machine.clone(),
                error: Some(reason),
                silence: Some(silence),
                ..Etcd::default()
            },
        )))
    }

    fn is_same(earlier: &EventKind, later: &EventKind) -> bool {
        match (earlier, later) {
            (EventKind::Etcd(earlier), EventKind::Etcd(later)) if later.silence.is_some() => {
                earlier.silence == later.silence
            }
            // Every write changes the revision.
            (EventKind::Etcd(earlier), EventKind::Etcd(later)) => {
                *earlier
                    == Etcd {
                        revision: earlier.revision,
                        ..later.clone()
                    }
            }
            _ => false,
        }
    }

    fn forget(&mut self) {
        self.members = None;
        self.is_down = false;
    }
}

/// Extracts alarms from status errors such as `memberID:1234 alarm:NOSPACE`. The alarm API is not
/// used because it needs a leader. Source: server/etcdserver/api/v3rpc/maintenance.go in etcd.
fn parse_alarms(errors: &[String]) -> Vec<String> {
    let words = errors.iter().flat_map(|error| error.split_whitespace());
    words
        .filter_map(|word| word.strip_prefix("alarm:"))
        .map(str::to_owned)
        .collect()
}

/// Formats a member ID in hexadecimal, like etcdctl. Returns `None` for zero, which means no
/// member.
fn format_member_id(id: &str) -> Option<String> {
    id.parse::<u64>()
        .ok()
        .filter(|id| *id != 0)
        .map(|id| format!("{id:x}"))
}

async fn post<T: DeserializeOwned>(
    connection: &mut HttpConnection,
    path: &str,
) -> Result<T, RequestError> {
    let (status, body) = connection.post(path, Bytes::from_static(b"{}")).await?;
    if !status.is_success() {
        return Err(RequestError::Status(status.as_u16()));
    }
    Ok(serde_json::from_slice(&body)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hexadecimal_matches_etcdctl() {
        assert_eq!(
            format_member_id("10276657743932975437").as_deref(),
            Some("8e9e05c52164694d")
        );
        assert_eq!(format_member_id("0"), None);
        assert_eq!(format_member_id(""), None);
    }

    #[test]
    fn alarms_ignores_other_errors() {
        let errors = [
            "memberID:10276657743932975437 alarm:NOSPACE ".to_owned(),
            "etcdserver: no leader".to_owned(),
        ];
        assert_eq!(parse_alarms(&errors), ["NOSPACE"]);
        assert_eq!(parse_alarms(&errors[1..]), Vec::<String>::new());
    }

    #[test]
    fn response_parses_etcd_3_4_status() {
        let text = r#"{"header":{"cluster_id":"1","member_id":"255","revision":"812","raft_term":"4"},"version":"3.4.23",
            "dbSize":"20480","leader":"16","raftIndex":"901","raftTerm":"4","raftAppliedIndex":"901","dbSizeInUse":"1"}"#;
        let response: Response = serde_json::from_str(text).unwrap();
        assert_eq!(
            (
                response.header.revision.as_str(),
                response.header.raft_term.as_str()
            ),
            ("812", "4")
        );
        assert_eq!(format_member_id(&response.leader).as_deref(), Some("10"));
    }
}
