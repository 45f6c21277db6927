//! Finds the Services that objects name by their full host names, but that do not exist.

use std::collections::BTreeSet;

use quorate_model::ServiceName;
use quorate_model::snapshot::{Snapshot, Unchecked};
use quorate_model::text::abbreviated;

use crate::api::Objects;
use crate::api::mentions::ServiceNames;

/// Services that do not exist, as `NAMESPACE/NAME`.
pub(crate) struct MissingServices {
    /// The authentication Services of routes, and the targets of ExternalName Services.
    pub(in crate::api) required: BTreeSet<ServiceName>,
    /// Those in the settings of pods, which often outlive what they name.
    pub(in crate::api) mentioned: BTreeSet<ServiceName>,
}

/// Collects the missing Services, and names them in a note.
pub(super) fn describe(
    objects: &Objects,
    authenticators: BTreeSet<ServiceName>,
    snapshot: &mut Snapshot,
) -> MissingServices {
    let names = ServiceNames::new(&objects.services);
    let specs = objects.services.iter().flat_map(|service| &service.spec);
    let targets = specs.flat_map(|spec| &spec.external_name);
    let mut required = authenticators;
    required.extend(targets.flat_map(|host| names.missing(host)));

    let of_pods = objects.pods.iter().flat_map(|pod| &pod.settings.missing);
    let maps = objects.config_maps.iter().flatten();
    let of_maps = maps.flat_map(|(_, map)| &map.missing);
    let mentioned = BTreeSet::from_iter(of_pods.chain(of_maps).cloned());

    let all = Vec::from_iter(required.iter().chain(mentioned.difference(&required)));
    // If the Services could not be listed, that is a gap of its own.
    if !all.is_empty() && !objects.services.is_empty() {
        snapshot.unknown.push(Unchecked::new(
            format!("the calls to {}", abbreviated(&all)),
            "settings name these Services, but Quorate did not find them",
        ));
    }
    MissingServices {
        required,
        mentioned,
    }
}
