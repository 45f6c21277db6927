//! Reads the state of the cluster for a diagnosis. This changes nothing, works without the API, and
//! leaves out what it cannot read in time.

mod machine;
mod objects;

use futures::future::{join, join_all};
pub(super) use machine::DEADLINE;
use quorate_machines::access::Access;
use quorate_model::MachineName;
use quorate_model::event::EventKind;
use quorate_model::snapshot::{MachineSnapshot, Snapshot};

use super::testbed::Testbed;

/// Records the objects, and the settings and units of all machines, before the first fault.
pub(super) async fn record_first(testbed: &Testbed) {
    let of_machine = async |name: &MachineName| machine::settings(testbed, name).await;
    let snapshot = read(testbed, "logs/objects-before.json", of_machine).await;
    testbed
        .recorder
        .record(EventKind::FirstSnapshot(snapshot.into()));
}

/// Records the same, and what the machines are doing.
pub(super) async fn record(testbed: &Testbed) {
    let of_machine = async |name: &MachineName| machine::all(testbed, name).await;
    let snapshot = read(testbed, "logs/objects.json", of_machine).await;
    testbed
        .recorder
        .record(EventKind::Snapshot(snapshot.into()));
}

/// Also saves the objects in this file of the run's folder.
async fn read(
    testbed: &Testbed,
    file: &str,
    of_machine: impl AsyncFn(&MachineName) -> Option<MachineSnapshot>,
) -> Snapshot {
    let each = testbed
        .fleet
        .machines()
        .map(async |it| Some((it.name.to_string(), of_machine(&it.name).await?)));
    let (machines, objects) = join(join_all(each), Box::pin(objects::read(testbed, file))).await;
    Snapshot {
        api: Access::server(&testbed.access.identity()).unwrap_or_default(),
        addresses: testbed
            .fleet
            .machines()
            .map(|it| (it.name.to_string(), it.ip.to_string()))
            .collect(),
        machines: machines.into_iter().flatten().collect(),
        ..objects
    }
}
