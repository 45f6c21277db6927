//! Settings that differ between machines with the same role. A standby's settings take effect only
//! after a failover.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::snapshot::{Difference, Snapshot};

use super::inventory::component;
use super::{Forecast, Prediction, Rule, Severity, Trigger};
use crate::text::describe;

/// A program fails, or allocates wrong addresses, if these differ from those of its predecessor.
const MUST_AGREE: [&str; 2] = ["--cluster-cidr", "--service-cluster-ip-range"];
/// These describe their own machine.
const PER_MACHINE: [&str; 6] = [
    "--hostname-override",
    "--node-ip",
    "--node-labels",
    "--provider-id",
    "--register-with-taints",
    "providerID",
];

pub(super) fn predict(snapshot: &Snapshot, forecast: &mut Forecast) {
    let mut groups: BTreeMap<(Severity, &str), Vec<&Difference>> = BTreeMap::new();
    for difference in &snapshot.differences {
        let severity = if MUST_AGREE.contains(&difference.flag.as_str()) {
            Severity::Critical
        } else if is_expected(difference) {
            continue;
        } else {
            Severity::Warning
        };
        let key = (severity, difference.program.as_str());
        groups.entry(key).or_default().push(difference);
    }
    for ((severity, program), differences) in groups {
        let machines = differences
            .iter()
            .flat_map(|difference| difference.with.iter().flatten().chain(&difference.without));
        let summary = format!("{program} has different settings on machines with the same role");
        forecast.add(
            Prediction::new(severity, Rule::Drift, component(program).into(), summary)
                .when(Trigger::Now, BTreeSet::from_iter(machines))
                .evidence(differences.iter().copied().map(describe))
                .fix("use the same settings on all of them"),
        );
    }
}

/// Whether a setting is meant to differ. If three or more machines each have their own value, it
/// usually contains an address or a name that Quorate does not know.
fn is_expected(difference: &Difference) -> bool {
    let is_file = difference.flag.starts_with('/');
    let is_unique = difference.without.is_empty()
        && difference.with.len() > 2
        && difference.with.iter().all(|group| group.len() == 1);
    PER_MACHINE.contains(&difference.flag.as_str()) || is_unique && !is_file
}
