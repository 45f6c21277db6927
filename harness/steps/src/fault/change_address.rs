//! `change-address`: the machine has another address on the private network, as after a restart
//! with DHCP.

use quorate_model::Effect;
use quorate_remote::capability::Capability;
use serde_json::json;

use super::definition::{FaultSpec, Script, args};
use super::key::Key;
use crate::constructors;

pub(super) static KEY: Key = Key::machines(
    "change-address: master2",
    "Give machines another address on the private network",
    "\
    Simulates a DHCP server that assigns another address. The machine takes a free address in \
    the same network, and nothing else on it changes. For example, its etcd member becomes \
    unreachable for the others. The machine does not restart; add a `reboot` step before this \
    one if yours would.",
    |_| Some(spec()),
);

fn spec() -> FaultSpec {
    FaultSpec {
        effects: vec![Effect::Readdressed],
        // Quorate must reach the machine on another network.
        requires: Some(Capability::Cable),
        programs: &["ping"],
        script: Some(Box::new(|tools, machine| {
            let own = tools.address(machine);
            // Several machines may look for a free address at once.
            let last = 250
                - tools
                    .fleet
                    .machines()
                    .position(|other| other.name == *machine)
                    .unwrap_or_default()
                    % 20;
            Script {
                text: include_str!("change-address.sh"),
                inject: [args(&[&"change", &own, &last]), tools.others(machine)].concat(),
                undo: args(&[&"restore", &own]),
            }
        })),
        ..FaultSpec::on_machine("replaces the address of the network interface")
    }
}

impl constructors::Fault {
    /// Gives machines another address on the private network. [`restore`](Self::restore) reverts
    /// it.
    ///
    /// YAML: `change-address: master2`
    pub fn change_address(on: impl Into<constructors::Target>) -> Self {
        Self(json!({ "change-address": on.into() }))
    }
}

#[cfg(test)]
mod tests {
    use crate::constructors::Fault;
    use crate::constructors::tests::assert_documented;

    #[test]
    fn constructors_equal_their_yaml() {
        let values = [Fault::change_address("master2")];
        assert_documented(include_str!("change_address.rs"), &values);
    }
}
