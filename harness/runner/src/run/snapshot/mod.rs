//! Reads the state of the cluster for a diagnosis. This changes nothing, works without the API, and
//! leaves out what it cannot read in time.

mod machine;
mod objects;

use futures::future::{join, join_all};
pub(super) use machine::DEADLINE;
use quorate_machines::access::Access;
use quorate_model::event::EventKind;
use quorate_model::snapshot::Snapshot;

use super::testbed::Testbed;

/// Records the settings and units of all machines and saves the objects, before the first fault.
pub(super) async fn record_first(testbed: &Testbed) {
    let each = testbed.fleet.machines().map(async |it| {
        Some((
            it.name.to_string(),
            machine::settings(testbed, &it.name).await?,
        ))
    });
    let (machines, _) = join(
        join_all(each),
        Box::pin(objects::read(testbed, "logs/objects-before.json")),
    )
    .await;
    let snapshot = Snapshot {
        machines: machines.into_iter().flatten().collect(),
        ..Snapshot::default()
    };
    testbed
        .recorder
        .record(EventKind::FirstSnapshot(snapshot.into()));
}

/// Records all that a diagnosis needs.
pub(super) async fn record(testbed: &Testbed) {
    let each = testbed
        .fleet
        .machines()
        .map(async |it| Some((it.name.to_string(), machine::all(testbed, &it.name).await?)));
    let (machines, objects) = join(
        join_all(each),
        Box::pin(objects::read(testbed, "logs/objects.json")),
    )
    .await;
    let snapshot = Snapshot {
        api: Access::server(&testbed.access.identity()).unwrap_or_default(),
        addresses: testbed
            .fleet
            .machines()
            .map(|it| (it.name.to_string(), it.ip.to_string()))
            .collect(),
        machines: machines.into_iter().flatten().collect(),
        ..objects
    };
    testbed
        .recorder
        .record(EventKind::Snapshot(snapshot.into()));
}
