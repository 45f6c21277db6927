//! Rules over the state of the machines.

use quorate_model::snapshot::Snapshot;

use super::Forecast;

pub(super) fn predict(snapshot: &Snapshot, forecast: &mut Forecast) {
    if snapshot.machines.is_empty() {
        forecast.unknown("the load balancer", "no ssh access");
        forecast.unknown("whether machines come back after a reboot", "no ssh access");
    }
}
