//! Checks that the machines of a topology can form a cluster.

use std::net::Ipv4Addr;

use indexmap::IndexMap;
use ipnet::Ipv4Net;
use quorate_model::{Machine, MachineName, Role};
use quorate_syntax::{Node, Problems, Scope, network};

/// Reports missing or surplus roles, an even number of etcd members, and a virtual IP that has no
/// machine to fail over to. `announcer` is the `load-balancer` key that needs a virtual IP, if any.
pub(super) fn check(
    node: &Node,
    scope: &Scope,
    machines: Option<&IndexMap<MachineName, Machine>>,
    virtual_ip: Option<(Ipv4Addr, &Node)>,
    announcer: Option<&Node>,
    net: Ipv4Net,
    problems: &mut Problems,
) {
    let balancers = scope.machines_with_roles(&[Role::Balancer]);
    if let Some((address, ip_node)) = virtual_ip {
        network::check_address(address, net, true, &ip_node.place, problems);
        if let Some(machine) = machines
            .into_iter()
            .flat_map(IndexMap::values)
            .find(|machine| machine.ip == address)
        {
            let problem = format!("{} already has the address {address}", machine.name);
            problems
                .error(&ip_node.place, problem)
                .fix("use a free address");
        }
        let role = scope.roles().balancer;
        if scope.knows_roles() && scope.machines_with_roles(&[role]).len() < 2 {
            let problem = format!(
                "a virtual IP requires at least two {} to fail over between",
                role.plural()
            );
            problems
                .error(&ip_node.place, problem)
                .fix("extend `stacked-3-vip` or `stacked-3-vip-on-masters`");
        }
    } else if let Some(announcer) = announcer
        && balancers.is_empty()
    {
        let address = network::address(net, 200);
        problems
            .error(&announcer.place, "the masters need a virtual IP to share")
            .fix(format!("add `virtual-ip: {address}` to the topology"));
    } else if let [first, second, ..] = &balancers[..] {
        let place = node
            .get(second.as_str())
            .map_or(&node.place, |second| &second.place);
        let address = network::address(net, 200);
        problems
            .error(
                place,
                format!("the topology already has the load balancer {first}, and no virtual IP"),
            )
            .fix(format!(
                "keep only one, or add `virtual-ip: {address}` to fail over between them"
            ));
    }
    for role in [Role::Balancer, Role::Master] {
        // No balancer machine is needed if the masters share a virtual IP or the workers run
        // proxies.
        let has_other_balancer =
            virtual_ip.is_some() || announcer.is_some() || scope.balancers_on_workers;
        let is_needed = role == Role::Master || !has_other_balancer;
        if is_needed && scope.knows_roles() && scope.machines_with_roles(&[role]).is_empty() {
            let problem = format!("the topology has no {role}");
            problems
                .error(&node.place, problem)
                .fix(format!("add `{role}1: {{ role: {role} }}`"));
        }
    }
    if let Some(members) = scope
        .members()
        .filter(|members| *members > 0 && members.is_multiple_of(2))
    {
        let problem = format!(
            "{members} etcd members tolerate no more failures than {}",
            members - 1
        );
        problems
            .warning(&node.place, problem)
            .fix("use an odd number of members");
    }
}
