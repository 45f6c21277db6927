//! Reads the state of the cluster for a diagnosis. This changes nothing, works without the API, and
//! leaves out what it cannot read in time.

mod flags;
mod machine;
mod objects;

use std::time::Duration;

use futures::future::{join, join_all};
use quorate_model::MachineName;
use quorate_model::event::EventKind;
use quorate_model::snapshot::{MachineSnapshot, Snapshot};
use quorate_providers::access::Access;
use tokio::time::Instant;

use self::flags::Flags;
use super::testbed::Testbed;

/// The time limit for reading the state.
const LIMIT: Duration = Duration::from_secs(19);

/// When Quorate stops reading, if it begins now.
pub(super) fn deadline(testbed: &Testbed) -> Instant {
    Instant::now() + testbed.fleet.timeout(LIMIT)
}

/// Records the objects, and the settings and units of all machines, before the first fault.
pub(super) async fn record_first(testbed: &Testbed) {
    let deadline = deadline(testbed);
    let of_machine = async |name: &MachineName| machine::settings(testbed, name, deadline).await;
    let snapshot = read(testbed, "logs/objects-before.json", of_machine).await;
    testbed
        .recorder
        .record(EventKind::FirstSnapshot(snapshot.into()));
}

/// Records the same, and what the machines are doing.
pub(super) async fn record(testbed: &Testbed, deadline: Instant) {
    let of_machine = async |name: &MachineName| machine::all(testbed, name, deadline).await;
    let snapshot = read(testbed, "logs/objects.json", of_machine).await;
    testbed
        .recorder
        .record(EventKind::Snapshot(snapshot.into()));
}

/// Also saves the objects in this file of the run's folder.
async fn read(
    testbed: &Testbed,
    file: &str,
    of_machine: impl AsyncFn(&MachineName) -> Option<(MachineSnapshot, Flags)>,
) -> Snapshot {
    let each = testbed
        .fleet
        .machines()
        .map(async |it| Some((it, of_machine(&it.name).await?)));
    let (machines, objects) = join(join_all(each), Box::pin(objects::read(testbed, file))).await;
    let (machines, flags): (_, Vec<_>) = machines
        .into_iter()
        .flatten()
        .map(|(it, (state, flags))| ((it.name.to_string(), state), (it, flags)))
        .unzip();
    Snapshot {
        api: Access::server(&testbed.access.identity()).unwrap_or_default(),
        addresses: testbed
            .fleet
            .machines()
            .map(|it| (it.name.to_string(), it.ip.to_string()))
            .collect(),
        machines,
        differences: flags::differences(&flags),
        ..objects
    }
}
