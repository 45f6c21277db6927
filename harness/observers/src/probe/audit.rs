//! Audits the API writer: lists its objects from one API server to find acknowledged writes that
//! were lost.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use quorate_model::event::WritesAudit;

use super::writer::{KEY, NAMESPACE, REGISTER, Write, object, revision};

/// Objects per request.
const PAGE: u32 = 500;
/// The maximum number of examples each of lost, out-of-order and leftover writes.
const EXAMPLES: usize = 5;

#[derive(Debug, Default)]
struct FoundWrites {
    /// The revision of each object except the register.
    objects: BTreeMap<String, u64>,
    /// The number of the last write to the register.
    register: u64,
}

/// Compares the objects in the cluster with the acknowledged writes.
pub(super) async fn read(
    client: Client,
    server: &str,
    writes: Vec<Write>,
) -> Result<WritesAudit, kube::Error> {
    let found = list(client).await?;
    let (lost, out_of_order, leftover) = compare(&writes, &found);
    let name = |writes: &[u64]| {
        writes
            .iter()
            .take(EXAMPLES)
            .map(|seq| format!("write {seq}"))
            .collect::<Vec<_>>()
    };
    Ok(WritesAudit {
        server: server.to_owned(),
        acknowledged: writes.len(),
        last: writes.last().map_or(0, |write| write.seq),
        lost: lost.len(),
        out_of_order: out_of_order.len(),
        leftover: leftover.len(),
        examples: [name(&lost), name(&out_of_order), name(&leftover)].concat(),
        ..WritesAudit::default()
    })
}

/// Lists the writer's objects. A list without a resource version is a consistent read, and all of
/// its pages have the same revision.
async fn list(client: Client) -> Result<FoundWrites, kube::Error> {
    let objects: Api<ConfigMap> = Api::namespaced(client, NAMESPACE);
    let mut found = FoundWrites::default();
    let mut page = ListParams::default().limit(PAGE);
    loop {
        let list = objects.list(&page).await?;
        for object in &list.items {
            let name = object.name_any();
            if name == REGISTER {
                let write = object
                    .data
                    .as_ref()
                    .and_then(|data| data.get(KEY)?.parse().ok());
                found.register = write.unwrap_or_default();
            } else {
                found.objects.insert(name, revision(object));
            }
        }
        match list.metadata.continue_.filter(|token| !token.is_empty()) {
            Some(token) => page = ListParams::default().limit(PAGE).continue_token(&token),
            None => return Ok(found),
        }
    }
}

/// Returns the sequence numbers of three kinds of violations:
///
/// 1. Lost writes.
/// 2. Out-of-order writes, whose revision differs from the acknowledged one or did not increase.
/// 3. Leftover writes, which a snapshot restore should have removed.
///
/// Revisions must increase even across a restore, or clients that watch the API would miss changes.
fn compare(writes: &[Write], found: &FoundWrites) -> (Vec<u64>, Vec<u64>, Vec<u64>) {
    let mut lost = Vec::new();
    let mut out_of_order = Vec::new();
    let mut leftover = Vec::new();
    let mut last = 0;
    for write in writes {
        let name = object(write.seq);
        let exists = if name == REGISTER {
            found.register >= write.seq
        } else {
            found.objects.contains_key(&name)
        };
        let same = found
            .objects
            .get(&name)
            .is_none_or(|revision| *revision == write.revision);
        // A later write to the register hides an earlier one.
        let visible = found.register == write.seq || found.objects.contains_key(&name);
        match write.kept {
            Some(true) if !exists => lost.push(write.seq),
            Some(false) if visible => leftover.push(write.seq),
            _ if !same || write.revision <= last => out_of_order.push(write.seq),
            _ => {}
        }
        last = write.revision;
    }
    (lost, out_of_order, leftover)
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;
    use crate::probe::writer::Writes;

    #[test]
    fn compare_finds_lost_and_out_of_order_writes() {
        type Case<'a> = (
            &'a str,
            &'a [(u64, u64)],
            &'a [(u64, u64)],
            u64,
            &'a [u64],
            &'a [u64],
        );
        let cases: [Case<'_>; 7] = [
            ("nothing was written", &[], &[], 0, &[], &[]),
            (
                "all exist",
                &[(1, 10), (2, 11), (3, 15)],
                &[(1, 10), (3, 15)],
                2,
                &[],
                &[],
            ),
            (
                "some writes were not acknowledged",
                &[(1, 10)],
                &[(1, 10), (3, 12)],
                4,
                &[],
                &[],
            ),
            (
                "an object is missing",
                &[(1, 10), (3, 12)],
                &[(3, 12)],
                0,
                &[1],
                &[],
            ),
            (
                "the register has an older write",
                &[(2, 10), (4, 12)],
                &[],
                2,
                &[4],
                &[],
            ),
            (
                "an object was created again",
                &[(1, 10), (3, 12)],
                &[(1, 30), (3, 12)],
                0,
                &[],
                &[1],
            ),
            (
                "a revision decreased",
                &[(1, 10), (3, 9)],
                &[(1, 10), (3, 9)],
                0,
                &[],
                &[3],
            ),
        ];
        for (name, writes, objects, register, lost, out_of_order) in cases {
            let at = Instant::now();
            let write = |(seq, revision): &(u64, u64)| Write {
                seq: *seq,
                revision: *revision,
                at,
                kept: Some(true),
            };
            let writes: Vec<_> = writes.iter().map(write).collect();
            let objects = objects
                .iter()
                .map(|(seq, revision)| (object(*seq), *revision))
                .collect();
            let compared = compare(&writes, &FoundWrites { objects, register });
            assert_eq!(
                compared,
                (lost.to_vec(), out_of_order.to_vec(), Vec::new()),
                "{name}"
            );
        }
    }

    #[test]
    fn compare_expects_only_earlier_writes_after_a_snapshot_restore() {
        // Name, revision bump of the restore, existing objects, register value, and the expected
        // lost, out-of-order and leftover writes.
        type Case<'a> = (&'a str, u64, &'a [u64], u64, [&'a [u64]; 3]);
        let cases: [Case<'_>; 6] = [
            (
                "earlier and new writes exist",
                1000,
                &[1, 3, 11],
                12,
                [&[], &[], &[]],
            ),
            (
                "writes that were in flight also exist",
                1000,
                &[1, 3, 5, 9, 11],
                12,
                [&[], &[], &[]],
            ),
            (
                "an earlier object is missing",
                1000,
                &[3, 11],
                12,
                [&[1], &[], &[]],
            ),
            (
                "a later object exists",
                1000,
                &[1, 3, 7, 11],
                12,
                [&[], &[], &[7]],
            ),
            (
                "the register has a later write",
                1000,
                &[1, 3, 11],
                8,
                [&[10, 12], &[], &[8]],
            ),
            (
                "the revision decreased",
                0,
                &[1, 3, 11],
                12,
                [&[], &[10], &[]],
            ),
        ];
        for (name, bump, objects, register, [lost, out_of_order, leftover]) in cases {
            let revision = |seq: u64| if seq < 10 { 10 + seq } else { bump + seq };
            let write = |seq| Write {
                seq,
                revision: revision(seq),
                at: Instant::now(),
                kept: Some(true),
            };
            let writes = Writes::default();
            writes.lock().extend((1..=9).map(write));
            // Writes 4 and 5 were in flight while the snapshot was saved. Write 9 was acknowledged
            // while it was restored.
            assert!(writes.restored((3, 4), (8, 9)));
            writes.lock().extend((10..=12).map(write));
            let objects = objects
                .iter()
                .map(|seq| (object(*seq), revision(*seq)))
                .collect();
            let compared = compare(&writes.lock(), &FoundWrites { objects, register });
            assert_eq!(
                compared,
                (lost.to_vec(), out_of_order.to_vec(), leftover.to_vec()),
                "{name}"
            );
        }
    }

    #[test]
    fn restored_is_verifiable_only_if_an_object_was_created_in_between() {
        let writes = Writes::default();
        writes.lock().extend((1..=9).map(|seq| Write {
            seq,
            revision: seq,
            at: Instant::now(),
            kept: Some(true),
        }));
        for (before_restore, expected) in [(4, false), (5, false), (6, false), (7, true)] {
            assert_eq!(
                writes.restored((3, 4), (before_restore, 9)),
                expected,
                "{before_restore}"
            );
        }
    }
}
