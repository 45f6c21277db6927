//! `change-address`: the machine has another address on the private network, as after a restart
//! with DHCP.

use super::key::Key;
use super::{Facts, Script, Verb, args};
use crate::machine::capability::Capability;
use crate::model::Service;

pub(super) static KEY: Key = Key::machines(
    "change-address: master2",
    "Give machines another address on the private network",
    Verb::ChangeAddress,
);

pub(super) fn facts() -> Facts {
    Facts {
        disables: Service::all(),
        // Quorate must reach the machine on another network.
        requires: Some(Capability::Cable),
        programs: &["ping"],
        script: Some(Box::new(|context, machine| {
            let own = context.address(machine);
            // Several machines may look for a free address at once.
            let last = 250
                - context
                    .fleet
                    .machines()
                    .position(|other| other.name == *machine)
                    .unwrap_or_default()
                    % 20;
            Script {
                text: include_str!("change-address.sh"),
                inject: [args(&[&"change", &own, &last]), context.others(machine)].concat(),
                undo: args(&[&"restore", &own]),
            }
        })),
        ..Facts::on_machine(&KEY, "replaces the address of the network interface")
    }
}

use crate::written;
use serde_json::json;

impl written::Fault {
    /// Gives machines another address on the private network. [`restore`](Self::restore) reverts
    /// it.
    ///
    /// YAML: `change-address: master2`
    pub fn change_address(on: impl Into<written::Target>) -> Self {
        Self(json!({ "change-address": on.into() }))
    }
}
