//! `machines` in a topology or a cluster file.

mod label;

use std::net::Ipv4Addr;

use indexmap::IndexMap;
use ipnet::Ipv4Net;
use quorate_model::text::{format_size, quoted};
use quorate_model::{Machine, MachineName, Role};
use serde_json::{Value as Json, json};

use crate::{
    Field, Keywords, MapEntry, Node, Problems, Scope, Table, at_most, name, network, number,
    number_schema, size, target, text_schema,
};

const MAX_MACHINES: usize = 250;

static ROLE: Keywords<Role> = Keywords {
    what: "a role",
    keywords: &[
        ("master", Role::Master),
        ("control-plane", Role::Master),
        ("worker", Role::Worker),
        ("etcd", Role::Etcd),
        ("balancer", Role::Balancer),
    ],
};

const ROLE_KEY: Field = Field::required(
    "role: master",
    "Role of the machine; `control-plane` is another word for `master`",
    || ROLE.schema(),
);

static MACHINE: Table = Table {
    what: "a machine",
    fields: &[
        ROLE_KEY,
        Field::optional(
            "ip: 172.27.11.50",
            "Address on the private network. Default: the lowest free one",
            network::address_schema,
        ),
        Field::optional(
            "memory: 2GiB",
            "Memory. Default: 256MiB for a balancer, 1GiB for etcd, and 2GiB for a node",
            size::schema,
        ),
        Field::optional(
            "cpus: 2",
            "Number of CPUs. Default: 1 for a balancer or etcd, and 2 for a node. For containers, this is a relative weight instead of a limit",
            || number_schema(1, 256),
        ),
        Field::optional(
            "labels: { topology.kubernetes.io/zone: a }",
            "Labels of the node",
            label::labels_schema,
        ),
        Field::optional(
            "taints: [dedicated=db:NoSchedule]",
            "Taints of the node, as `kubectl taint` takes them. Default: none, on masters too",
            label::taints_schema,
        ),
    ],
};

/// A machine in a cluster file.
pub(crate) static EXISTING_MACHINE: Table = Table {
    what: "a machine",
    fields: &[
        ROLE_KEY,
        Field::required(
            "ip: 172.27.11.50",
            "Address on the private network",
            network::address_schema,
        ),
        Field::optional(
            "vagrant: master1",
            "Vagrant's name of the machine",
            text_schema,
        ),
        Field::optional(
            "ssh: root@10.0.0.11",
            "How to log in without Vagrant",
            text_schema,
        ),
        Field::optional(
            "labels: { topology.kubernetes.io/zone: a }",
            "Labels of the node, for targets such as `nodes with KEY=VALUE`. `attach` copies its zone",
            label::labels_schema,
        ),
        Field::optional(
            "power: { off: virsh destroy m1, on: virsh start m1, state: virsh domstate m1 }",
            "Commands that switch the machine, if Vagrant cannot",
            || POWER.schema(),
        ),
    ],
};

pub(crate) static POWER: Table = Table {
    what: "`power`",
    fields: &[
        Field::required(
            "off: virsh destroy m1",
            "Cuts the power at once. All three commands run in the directory of this file",
            text_schema,
        ),
        Field::required("on: virsh start m1", "Switches the machine on", text_schema),
        Field::required(
            "state: virsh domstate m1",
            "Prints whether it is on or off",
            text_schema,
        ),
    ],
};

/// The JSON Schema of `machines`. In a topology that extends another, no key of a machine is
/// required.
pub fn schema(extending: bool) -> Json {
    let mut machine = MACHINE.schema();
    if extending {
        machine["required"] = json!([]);
    }
    json!({ "type": "object", "propertyNames": name::label_schema(), "additionalProperties": machine, "minProperties": 1 })
}

/// Reads `machines`. Adds all of them to the scope, even those with errors.
pub fn decode(
    node: &Node,
    net: Option<Ipv4Net>,
    virtual_ip: Option<Ipv4Addr>,
    complete: bool,
    scope: &mut Scope,
    problems: &mut Problems,
) -> Option<IndexMap<MachineName, Machine>> {
    let Some(entries) = node.entries() else {
        node.expected("a mapping of names to machines", problems)
            .fix("write `master1: { role: master }`");
        return None;
    };
    at_most(node, MAX_MACHINES, "machines", problems)?;
    scope.complete = complete;
    let mut machines: IndexMap<MachineName, Machine> = IndexMap::new();
    let written = entries
        .iter()
        .filter_map(|it| it.value.get("ip")?.scalar()?.parse().ok());
    let taken: Vec<Ipv4Addr> = written.chain(virtual_ip).collect();
    // The host has the first address.
    let hosts = net.iter().flat_map(Ipv4Net::hosts).skip(1);
    let mut free = hosts.filter(|it| !taken.contains(it));
    for MapEntry { key, place, value } in entries {
        if target::is_reserved(key) {
            let problem = format!(
                "{} cannot be the name of a machine: it is a target",
                quoted(key)
            );
            problems
                .error(place, problem)
                .fix(format!("use another name, for example `{key}-1`"));
            scope.complete = false;
        } else if !name::check_label(key, "a machine", place, problems) {
            scope.complete = false;
        } else if let Some(machine) = decode_one(
            MachineName(key.clone()),
            value,
            net,
            &mut free,
            complete,
            scope,
            problems,
        ) {
            if let Some(other) = machines.values().find(|other| other.ip == machine.ip) {
                let place = value.get("ip").map_or(place, |ip| &ip.place);
                let problem = format!(
                    "the address {} is already used by `{}`",
                    machine.ip, other.name
                );
                problems
                    .error(place, problem)
                    .fix("give each machine its own address");
            }
            machines.insert(machine.name.clone(), machine);
        }
    }
    let machines =
        (scope.complete && machines.len() == scope.machines.len()).then_some(machines)?;
    Some(machines)
}

fn decode_one(
    name: MachineName,
    node: &Node,
    net: Option<Ipv4Net>,
    free: &mut impl Iterator<Item = Ipv4Addr>,
    complete: bool,
    scope: &mut Scope,
    problems: &mut Problems,
) -> Option<Machine> {
    let attached = scope.is_existing_cluster;
    let role = scope.machines.entry(name.clone()).or_default();
    let fields = if attached {
        &EXISTING_MACHINE
    } else {
        &MACHINE
    }
    .open_part(node, complete, problems)?;
    *role = fields.read("role", problems, |n, p| ROLE.decode(n, p));
    let ip = fields.read("ip", problems, |node, problems| {
        let ip = network::decode_address(node, problems)?;
        network::check_address(ip, net?, !attached, &node.place, problems);
        Some(ip)
    });
    let labels = fields
        .read("labels", problems, |n, p| label::labels(n, *role, p))
        .unwrap_or_default();
    scope.labels.insert(name.clone(), labels.clone());
    if attached {
        // Only machines that Quorate creates have a size.
        return Some(Machine {
            name,
            role: (*role)?,
            ip: ip?,
            memory: 0,
            cpus: 0,
            labels,
            taints: Vec::new(),
        });
    }
    let memory = fields.read("memory", problems, |node, problems| {
        let memory = size::decode(node, problems)?;
        let least = match (*role)? {
            Role::Master => 1700 << 20,
            Role::Worker => 768 << 20,
            Role::Etcd => 512 << 20,
            Role::Balancer => 64 << 20,
        };
        if memory < least {
            let problem = format!(
                "{} of memory may not be enough for this machine",
                format_size(memory)
            );
            problems
                .warning(&node.place, problem)
                .fix(format!("write at least `memory: {}`", format_size(least)));
        }
        Some(memory)
    });
    let cpus = fields.read("cpus", problems, |n, p| number(n, 1, 256, p));
    let taints = fields.read("taints", problems, |n, p| label::taints(n, *role, p));
    let role = (*role)?;
    let Some(ip) = ip.or_else(|| free.next()) else {
        problems
            .error(
                &node.place,
                format!("{} has no address left for {name}", net?),
            )
            .fix("use a larger `network`");
        return None;
    };
    let (default_memory, default_cpus) = match role {
        Role::Master | Role::Worker => (2 << 30, 2),
        Role::Etcd => (1 << 30, 1),
        Role::Balancer => (256 << 20, 1),
    };
    Some(Machine {
        name,
        role,
        ip,
        memory: memory.unwrap_or(default_memory),
        cpus: cpus.unwrap_or(default_cpus),
        labels,
        taints: taints.unwrap_or_default(),
    })
}
