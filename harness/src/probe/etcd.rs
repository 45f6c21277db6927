//! Polls the status of each etcd member directly, through its JSON gateway.
//!
//! The gateway's paths and fields: <https://etcd.io/docs/v3.4/dev-guide/api_grpc_gateway/>. It writes 64-bit numbers as strings.

use std::time::{Duration, Instant};

use async_trait::async_trait;
use bytes::Bytes;
use quorate_connector::{Connection, Connector, RequestError};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::poll::{NoAnswer, Server};
use crate::event::{Etcd, What};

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

#[derive(Clone)]
pub(super) struct Member {
    pub(super) machine: String,
    pub(super) connector: Connector,
    /// How many members it knows, and when it reported that.
    members: Option<(Instant, usize)>,
    /// Its latest revision.
    revision: Option<u64>,
}

impl Member {
    pub(super) fn new(machine: String, connector: Connector) -> Self {
        Self { machine, connector, members: None, revision: None }
    }

    /// The member's latest revision.
    pub(super) async fn revision(&self) -> Result<u64, RequestError> {
        let response: Response = post(&mut self.connector.connect().await?, "/v3/maintenance/status").await?;
        Ok(response.header.revision.parse().unwrap_or_default())
    }
}

#[async_trait]
impl Server for Member {
    /// Without the revision: only changes are recorded, and every write changes it.
    type Answer = Etcd;

    async fn ask(&mut self, connection: &mut Option<Connection>) -> Result<Etcd, RequestError> {
        let connection = match connection.take() {
            Some(open) if !open.is_closed() => connection.insert(open),
            _ => connection.insert(self.connector.connect().await?),
        };
        let Response { header, leader, errors } = post(connection, "/v3/maintenance/status").await?;
        let members = match self.members.filter(|(since, _)| since.elapsed() < MEMBERS_AGE) {
            Some((_, members)) => members,
            None => {
                let list: Members = post(connection, "/v3/cluster/member/list").await?;
                self.members.insert((Instant::now(), list.members.len())).1
            }
        };
        self.revision = header.revision.parse().ok();
        let (leader, error) = (hexadecimal(&leader), errors.join("; ").trim().to_owned());
        Ok(Etcd {
            machine: self.machine.clone(),
            healthy: errors.is_empty() && leader.is_some(),
            member: hexadecimal(&header.member_id),
            leader,
            members: Some(members),
            term: header.raft_term.parse().ok(),
            alarms: alarms(&errors),
            error: (!errors.is_empty()).then_some(error),
            ..Etcd::default()
        })
    }

    fn event(&self, answer: Result<&Etcd, &NoAnswer>) -> What {
        What::Etcd(match answer {
            Ok(status) => Etcd { revision: self.revision, ..status.clone() },
            Err(NoAnswer { reason, refused }) => Etcd {
                machine: self.machine.clone(),
                error: Some(reason.clone()),
                refused: *refused,
                ..Etcd::default()
            },
        })
    }

    fn forget(&mut self) {
        self.members = None;
    }
}

/// The alarms among the errors of a member, e.g. `memberID:1234 alarm:NOSPACE`. The call that lists alarms needs a leader.
/// Source: server/etcdserver/api/v3rpc/maintenance.go of etcd.
fn alarms(errors: &[String]) -> Vec<String> {
    let words = errors.iter().flat_map(|error| error.split_whitespace());
    words.filter_map(|word| word.strip_prefix("alarm:")).map(str::to_owned).collect()
}

/// An id as etcdctl shows it. Zero means none.
fn hexadecimal(id: &str) -> Option<String> {
    id.parse::<u64>().ok().filter(|id| *id != 0).map(|id| format!("{id:x}"))
}

async fn post<T: DeserializeOwned>(connection: &mut Connection, path: &str) -> Result<T, RequestError> {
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
    fn ids_are_shown_as_etcdctl_shows_them() {
        assert_eq!(hexadecimal("10276657743932975437").as_deref(), Some("8e9e05c52164694d"));
        assert_eq!(hexadecimal("0"), None);
        assert_eq!(hexadecimal(""), None);
    }

    #[test]
    fn alarms_are_found_among_other_errors() {
        let errors = ["memberID:10276657743932975437 alarm:NOSPACE ".to_owned(), "etcdserver: no leader".to_owned()];
        assert_eq!(alarms(&errors), ["NOSPACE"]);
        assert_eq!(alarms(&errors[1..]), Vec::<String>::new());
    }

    #[test]
    fn a_status_of_etcd_3_4_can_be_read() {
        let text = r#"{"header":{"cluster_id":"1","member_id":"255","revision":"812","raft_term":"4"},"version":"3.4.23",
            "dbSize":"20480","leader":"16","raftIndex":"901","raftTerm":"4","raftAppliedIndex":"901","dbSizeInUse":"1"}"#;
        let response: Response = serde_json::from_str(text).unwrap();
        assert_eq!((response.header.revision.as_str(), response.header.raft_term.as_str()), ("812", "4"));
        assert_eq!(hexadecimal(&response.leader).as_deref(), Some("10"));
    }
}
