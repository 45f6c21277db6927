//! Detects diverging etcd members by comparing their key-value hashes at the same revision.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use quorate_connector::RequestError;
use quorate_model::event::{EtcdHash, EventKind};
use quorate_model::timeouts::timeout_multiplier;
use tokio::time::{Instant, timeout_at};

use super::etcd::Member;
use super::grpc::KeysHash;
use super::{ObserverContext, grpc};

/// The interval between comparisons. Each comparison makes every member read all of its data.
const INTERVAL: Duration = Duration::from_secs(10);
/// The timeout for members to report their revision, and separately to reach the newest one.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The shorter interval that applies after a comparison in which a member was missing.
const RETRY_INTERVAL: Duration = Duration::from_secs(3);
const RETRY: Duration = Duration::from_millis(100);

/// Compares the hashes periodically and after each refresh, until canceled.
pub(super) async fn compare(members: Vec<Member>, mut context: ObserverContext) {
    let mut ticks = context.ticks(INTERVAL);
    let mut due = false;
    loop {
        tokio::select! {
            biased;
            () = context.cancel.cancelled() => break,
            _ = context.refresh.changed() => due = true,
            _ = ticks.tick(), if !due => due = true,
            compared = collect_hashes(&members, TIMEOUT * timeout_multiplier()), if due => {
                due = false;
                if let Some(compared) = compared {
                    // The missing member may be back soon, and a step may be waiting for it.
                    if compared.hashes.len() < members.len() {
                        ticks.reset_after(RETRY_INTERVAL * timeout_multiplier());
                    }
                    context.recorder.record(EventKind::EtcdHash(compared));
                }
            }
        }
    }
}

/// Collects the hashes at the newest revision that any member reports. `None` if no member
/// responds.
async fn collect_hashes(members: &[Member], timeout: Duration) -> Option<EtcdHash> {
    let deadline = Instant::now() + timeout;
    let revisions = join_all(
        members
            .iter()
            .map(|member| timeout_at(deadline, member.revision())),
    )
    .await;
    let revision = revisions
        .into_iter()
        .filter_map(|revision| revision.ok()?.ok())
        .max()?;
    let deadline = Instant::now() + timeout;
    loop {
        let mut hashes = BTreeMap::new();
        let mut behind = BTreeSet::new();
        let answers = join_all(
            members
                .iter()
                .map(|member| hash(member, revision, deadline)),
        )
        .await;
        for (member, answer) in members.iter().zip(answers) {
            match answer {
                Some(Ok(hash)) => _ = hashes.insert(member.machine.clone(), hash),
                Some(Err(error)) if grpc::is_future_revision(&error) => {
                    _ = behind.insert(member.machine.clone());
                }
                _ => {}
            }
        }
        // Hashes are only comparable if the members have compacted to the same revision.
        let compacted = hashes.values().map(|hash| hash.compact_revision).max();
        let same = hashes
            .values()
            .all(|hash| Some(hash.compact_revision) == compacted);
        if same || Instant::now() + RETRY >= deadline {
            let comparable = hashes
                .into_iter()
                .filter(|(_, hash)| Some(hash.compact_revision) == compacted);
            let hashes = comparable
                .map(|(machine, hash)| (machine, hash.hash))
                .collect();
            return Some(EtcdHash {
                revision,
                hashes,
                behind,
            });
        }
        tokio::time::sleep(RETRY).await;
    }
}

/// Retries until the member has reached the revision. Returns its last response, if any.
async fn hash(
    member: &Member,
    revision: u64,
    deadline: Instant,
) -> Option<Result<KeysHash, RequestError>> {
    let mut last = None;
    while let Ok(answer) = timeout_at(deadline, grpc::hash(&member.connector(), revision)).await {
        if answer.is_ok() || Instant::now() + RETRY >= deadline {
            return Some(answer);
        }
        last = Some(answer);
        tokio::time::sleep(RETRY).await;
    }
    last
}
