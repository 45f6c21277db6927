//! `partition` and `block`: the kernel drops packets between machines, all of them or those to some
//! ports.

use std::net::IpAddr;

use futures::FutureExt;
use quorate_model::{Direction, Effect, FaultAction, MachineName, Peers, Role, Target};
use quorate_remote::capability::Capability;
use quorate_syntax::table::{Field, Keywords, list, number, number_schema};
use quorate_syntax::{Problems, target};
use serde_json::json;

use super::definition::{FaultSpec, Script, args};
use super::error::{FaultError, Result};
use super::in_pods;
use super::key::{FaultYaml, Key, ON, Shape};
use super::tools::FaultTools;
use crate::constructors;

/// Drops packets in the machine.
pub(super) const SCRIPT: &str = concat!(include_str!("nft.sh"), include_str!("network.sh"));
/// What it changes.
const DROPS: &str = "drops packets with the nftables table `quorate-partition` or `quorate-block`";

/// The maximum number of ports in a `block` step.
const PORTS: usize = 15;
/// The port on which etcd members talk to each other.
const ETCD_PEERS: u16 = 2380;

static DIRECTION: Keywords<Direction> = Keywords {
    what: "a direction",
    keywords: Direction::KEYWORDS,
};

pub(super) static PARTITION: Key = Key {
    field: Field::required(
        "partition: { on: master2, from: others }",
        "Drop all packets between machines",
        || PARTITION.schema(),
    ),
    doc: "\
        The machines in `on` drop packets with nftables. This affects new and established \
        connections, including those of their pods. As on a real network, the sender gets no \
        error. Firewall rules cannot override the fault. TCP needs both directions, so a \
        partition in one `direction` is enough to prevent new connections.\n\n\
        `partition`, `block`, and `isolate` with `pods` need `nft` 1.0.1 and Linux 5.16 or newer \
        on the machines, which Quorate checks before the run. Machines that are containers use \
        the kernel of the host.\n\n\
        Quorate recognizes a machine in `from` by its IP address, its pods and its MAC address. \
        The MAC address covers additional, virtual and link-local addresses, unless there is a \
        router in between. Outgoing IPv4 multicast, such as VRRP, does not reach the machines in \
        `from`. If a machine in `on` has a global IPv6 address on the private network, all \
        machines in `from` must be running, because Quorate asks them for their addresses.",
    what: "`partition`",
    fields: &[
        ON,
        Field::optional(
            "from: others",
            "The machines to cut them off from. Default: `others`",
            target::peers_schema,
        ),
        Field::optional(
            "direction: both",
            "`in` drops packets from the others, `out` packets to them. Default: `both`",
            || DIRECTION.schema(),
        ),
    ],
    value: Shape::Mapping(decode_partition),
    spec: partition,
};

pub(super) static BLOCK: Key = Key {
    field: Field::required(
        "block: { on: master2, ports: [2379, 2380] }",
        "Drop packets to some TCP and UDP ports",
        || BLOCK.schema(),
    ),
    doc: "\
        Packets are dropped silently, on established connections too. Connections within the \
        machine are not affected.",
    what: "`block`",
    fields: &[
        in_pods::ON,
        in_pods::PODS,
        Field::required(
            "ports: [2379, 2380]",
            "TCP and UDP ports, at most 15",
            || json!({ "type": "array", "items": number_schema(1, u16::MAX.into()), "minItems": 1, "maxItems": PORTS }),
        ),
        Field::optional(
            "direction: both",
            "`in`: packets to these ports of the machine. `out`: packets from it to these ports on other machines. Default: `both`",
            || DIRECTION.schema(),
        ),
    ],
    value: Shape::Mapping(decode_block),
    spec: block,
};

fn decode_partition(given: &FaultYaml<'_>, problems: &mut Problems) -> Option<FaultAction> {
    let FaultYaml { fields, scope, .. } = given;
    let from = fields
        .read("from", problems, |n, p| target::decode_peers(n, scope, p))
        .unwrap_or(Peers::Others);
    let direction = fields
        .read("direction", problems, |n, p| DIRECTION.decode(n, p))
        .unwrap_or(Direction::Both);
    given.check(
        "from",
        has_peers(given, &from),
        "no machine is left to be cut off from",
        "name fewer machines in `on`, or other machines in `from`",
        problems,
    )?;
    Some(FaultAction {
        from: Some(from),
        ..given.fault(json!({ "direction": direction }))
    })
}

fn decode_block(given: &FaultYaml<'_>, problems: &mut Problems) -> Option<FaultAction> {
    let direction = given
        .fields
        .read("direction", problems, |n, p| DIRECTION.decode(n, p))
        .unwrap_or(Direction::Both);
    let items = given.fields.read("ports", problems, list)?;
    let problem = format!("`ports` takes 1 to {PORTS} ports, not {}", items.len());
    let is_good = (1..=PORTS).contains(&items.len());
    given.check(
        "ports",
        is_good,
        problem,
        "for example, write `ports: [2379, 2380]`",
        problems,
    )?;
    let ports: Vec<Option<u16>> = items
        .iter()
        .map(|item| number(item, 1, u16::MAX.into(), problems))
        .collect();
    let ports: Vec<u16> = ports.into_iter().collect::<Option<_>>()?;
    let fault = given.fault(json!({ "ports": ports, "direction": direction }));
    in_pods::decode(fault, given, problems)
}

/// Whether there is another machine to be cut off from, as far as this is known.
fn has_peers(given: &FaultYaml<'_>, from: &Peers) -> bool {
    let Some(Target::Machines(on)) = &given.on else {
        return true;
    };
    let mut others = given
        .scope
        .machines
        .iter()
        .filter(|(machine, _)| !on.contains(machine));
    !given.scope.complete
        || others.any(|(machine, role)| from.include(machine, role.unwrap_or(Role::Master)))
}

fn describe(direction: Direction) -> &'static str {
    match direction {
        Direction::Both => "",
        Direction::In => "(incoming only)",
        Direction::Out => "(outgoing only)",
    }
}

fn partition(fault: &FaultAction) -> Option<FaultSpec> {
    let direction: Direction = fault.parameter("direction")?;
    let details = describe(direction).to_owned();
    // The peers are listed by name before the script runs.
    let named = match &fault.from {
        Some(Peers::Machines(machines)) => machines.clone(),
        _ => Vec::new(),
    };
    Some(FaultSpec {
        effects: vec![Effect::Partitioned(direction), Effect::EtcdImpaired],
        details,
        needs_network: true,
        requires: Some(Capability::EgressFilter),
        programs: &["nft", "ping"],
        script: Some(Box::new(move |tools, machine| {
            let addresses = named.iter().map(|peer| tools.address(peer));
            let peers = addresses.chain(tools.fleet.virtual_ip_of(&named));
            let peers: Vec<String> = peers.map(|address| address.to_string()).collect();
            let own = tools.address(machine);
            let mut bystanders = Vec::from_iter(tools.others(machine));
            bystanders.retain(|it| !peers.contains(it));
            let bystanders = if bystanders.is_empty() {
                "-".to_owned()
            } else {
                bystanders.join(",")
            };
            Script {
                text: SCRIPT,
                inject: [
                    args(&[&"partition", &own, &direction, &bystanders]),
                    peers.clone(),
                ]
                .concat(),
                undo: [args(&[&"restore", &own, &"partition"]), peers].concat(),
            }
        })),
        look_up: Some(|tools, machine, verb| ipv6_of_peers(tools, machine, verb).boxed_local()),
        ..FaultSpec::on_machine(DROPS)
    })
}

/// The IPv6 addresses that the peers of a partition have on the private network. Topologies list only
/// IPv4 addresses.
async fn ipv6_of_peers(
    tools: &FaultTools<'_>,
    machine: &MachineName,
    verb: &FaultAction,
) -> Result<Vec<String>> {
    let Some(from) = &verb.from else {
        unreachable!("only partitions get here");
    };
    let mut all = Vec::new();
    if ipv6_of(tools, machine).await?.is_empty() {
        return Ok(all);
    }
    let machines = tools.fleet.machines();
    let peers = machines.filter(|it| from.include(&it.name, it.role));
    for name in peers.map(|it| &it.name) {
        all.extend(ipv6_of(tools, name).await.map_err(|error| {
            FaultError::Refused(format!(
                "{machine} uses IPv6, and Quorate cannot ask {name} for its addresses: {error}. Begin the partition while {name} runs"
            ))
        })?);
    }
    Ok(all)
}

async fn ipv6_of(tools: &FaultTools<'_>, machine: &MachineName) -> Result<Vec<String>> {
    let all = tools.current_addresses(machine).await?.into_iter();
    Ok(all
        .filter(IpAddr::is_ipv6)
        .map(|it| it.to_string())
        .collect())
}

fn block(fault: &FaultAction) -> Option<FaultSpec> {
    let ports: Vec<u16> = fault.parameter("ports")?;
    let direction: Direction = fault.parameter("direction")?;
    let words: Vec<String> = ports.iter().map(ToString::to_string).collect();
    let noun = if ports.len() == 1 { "port" } else { "ports" };
    let details = format!("on {noun} {} {}", words.join(", "), describe(direction));
    let details = details.trim_end().to_owned();
    let fix_if_missed = Some(
        "Check its ports: a pod receives at the `targetPort` of a Service, and sends to its `port`",
    );
    if fault.hits_only_pods() {
        return Some(FaultSpec {
            details,
            fix_if_missed,
            ..in_pods::firewall(fault, args(&[&direction, &words.join(",")]))
        });
    }
    let impairs_etcd = ports.contains(&ETCD_PEERS);
    let mut effects = vec![Effect::PortsBlocked { ports, direction }];
    effects.extend(impairs_etcd.then_some(Effect::EtcdImpaired));
    Some(FaultSpec {
        effects,
        details,
        fix_if_missed,
        needs_network: true,
        requires: Some(Capability::EgressFilter),
        programs: &["nft"],
        script: Some(Box::new(move |tools, machine| {
            let own = tools.address(machine);
            Script {
                text: SCRIPT,
                inject: [args(&[&"block", &own, &direction]), words.clone()].concat(),
                undo: args(&[&"restore", &own, &"block"]),
            }
        })),
        ..FaultSpec::on_machine(DROPS)
    })
}

impl constructors::Fault {
    /// Drops all packets between the machines `on` and the machines `from`.
    /// [`restore`](Self::restore) reverts it.
    ///
    /// YAML: `partition: { on: master1, from: others }`
    pub fn partition(
        on: impl Into<constructors::Target>,
        from: impl Into<constructors::Peers>,
    ) -> Self {
        Self(json!({ "partition": { "on": on.into(), "from": from.into() } }))
    }

    /// Like [`partition`](Self::partition), but drops only packets to the machines `on`.
    ///
    /// YAML: `partition: { on: master1, from: others, direction: in }`
    pub fn partition_incoming(
        on: impl Into<constructors::Target>,
        from: impl Into<constructors::Peers>,
    ) -> Self {
        Self::partition(on, from).only(Direction::In)
    }

    /// Like [`partition`](Self::partition), but drops only packets that the machines `on` send.
    ///
    /// YAML: `partition: { on: master1, from: others, direction: out }`
    pub fn partition_outgoing(
        on: impl Into<constructors::Target>,
        from: impl Into<constructors::Peers>,
    ) -> Self {
        Self::partition(on, from).only(Direction::Out)
    }

    /// Drops packets to 1 to 15 TCP and UDP ports, both to the machines and from them.
    /// [`restore`](Self::restore) reverts it.
    ///
    /// YAML: `block: { on: master2, ports: [2379, 2380] }`
    pub fn block(
        on: impl Into<constructors::MachinesOrPods>,
        ports: impl IntoIterator<Item = u16>,
    ) -> Self {
        let ports: Vec<u16> = ports.into_iter().collect();
        Self(json!({ "block": on.into().with(json!({ "ports": ports })) }))
    }

    /// Like [`block`](Self::block), but drops only packets to these ports of the machines.
    ///
    /// YAML: `block: { on: master2, ports: [2379, 2380], direction: in }`
    pub fn block_incoming(
        on: impl Into<constructors::MachinesOrPods>,
        ports: impl IntoIterator<Item = u16>,
    ) -> Self {
        Self::block(on, ports).only(Direction::In)
    }

    /// Like [`block`](Self::block), but drops only packets from the machines to these ports on
    /// other machines.
    ///
    /// YAML: `block: { on: master2, ports: [2379, 2380], direction: out }`
    pub fn block_outgoing(
        on: impl Into<constructors::MachinesOrPods>,
        ports: impl IntoIterator<Item = u16>,
    ) -> Self {
        Self::block(on, ports).only(Direction::Out)
    }

    fn only(self, direction: Direction) -> Self {
        Self(constructors::with_parameter(self.0, "direction", direction))
    }
}

#[cfg(test)]
mod tests {
    use crate::constructors::tests::assert_documented;
    use crate::constructors::{Fault, Peers};

    #[test]
    fn constructors_equal_their_yaml() {
        let values = [
            Fault::partition("master1", Peers::Others),
            Fault::partition_incoming("master1", Peers::Others),
            Fault::partition_outgoing("master1", Peers::Others),
            Fault::block("master2", [2379, 2380]),
            Fault::block_incoming("master2", [2379, 2380]),
            Fault::block_outgoing("master2", [2379, 2380]),
        ];
        assert_documented(include_str!("network.rs"), &values);
    }
}
