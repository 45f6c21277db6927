//! The applications that clients measure, and the times at which a client says nothing about its
//! application.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use super::api::ended_since;
use super::{History, Periods};
use crate::{ClientId, MachineName, Moment, OwnerKind};

/// The longest that a database client may need to reconnect after its own machine has booted. The
/// machine's routes and Service rules appear only once kubelet has started its pods.
const RECONNECT_TIME: Duration = Duration::from_secs(45);

impl History {
    /// Returns the name of the site, journey or database that a client measures, or `None` for a
    /// client of the API.
    pub fn application_of(&self, client: &ClientId) -> Option<String> {
        if client.is_api() {
            return None;
        }
        Some(match client {
            ClientId::Writer(name, _) | ClientId::Reader(name, _) => name.clone(),
            _ if let Some(journey) = client.journey() => format!("journey {}", journey.name),
            _ if let Some(site) = client.site().and(self.sites.of(client)) => site.to_string(),
            _ if let Some(site) = client.site() => site.to_string(),
            _ => client.address().to_owned(),
        })
    }

    /// Returns the periods in which a client says nothing about its application: those
    /// [in which it is off](Self::client_off_periods) or [reconnects](Self::reconnect_periods).
    pub fn client_blind_periods(&self, client: &ClientId) -> Periods {
        let off = self.client_off_periods(client);
        off.iter()
            .chain(self.reconnect_periods(client).iter())
            .collect()
    }

    /// Returns the periods from each return of a database client's machine to the client's first
    /// success, provided that the database served another client meanwhile.
    pub fn reconnect_periods(&self, client: &ClientId) -> Periods {
        let (ClientId::Writer(database, Some(machine)) | ClientId::Reader(database, Some(machine))) =
            client
        else {
            return Periods::default();
        };
        let first_success = |client: &ClientId, from: Moment| {
            let later = ended_since(self.clients.requests_of(client), from).iter();
            let mut in_time = later.take_while(|request| request.done - from < RECONNECT_TIME);
            in_time.find(|request| request.ok).map(|it| it.done)
        };
        let mut periods: Vec<Range<Moment>> = Vec::new();
        for off in self.off_periods(machine).iter() {
            if off.end == Moment::NEVER {
                continue;
            }
            let end = first_success(client, off.end).unwrap_or(off.end + RECONNECT_TIME);
            let others = self.clients.writers(database);
            let others = others.filter(|other| other.machine() != Some(machine));
            if others
                .filter_map(|it| first_success(it, off.end))
                .any(|at| at < end)
            {
                periods.push(off.end..end);
            }
        }
        periods.into_iter().collect()
    }

    /// Returns the names of the StatefulSets and operators' workloads that had a pod on `machine`.
    /// They identify a machine in clusters whose pods were scheduled differently.
    pub fn stateful_workloads(&self, machine: &MachineName, at: Moment) -> BTreeSet<String> {
        let pods = self.pods.live_at(at);
        pods.filter(|pod| pod.is_on(machine))
            .filter(|pod| matches!(pod.owner.kind, OwnerKind::StatefulSet | OwnerKind::Other(_)))
            .map(|pod| pod.owner.qualified_name())
            .collect()
    }
}
