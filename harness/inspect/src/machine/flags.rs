//! Finds the flags that differ between machines. A setting that somebody has changed on only one of
//! them often stays unnoticed until a failover.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::Machine;
use quorate_model::snapshot::Difference;

/// These depend on the order in which the members of etcd have joined.
const EXPECTED: [&str; 2] = ["--initial-cluster", "--initial-cluster-state"];

/// The flags on one machine: their values, by program and flag.
pub(super) type Flags = BTreeMap<String, BTreeMap<String, String>>;

/// Compares the machines of each role.
pub(super) fn differences(machines: &[(&Machine, Flags)]) -> Vec<Difference> {
    let mut peers: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (machine, programs) in machines {
        for (program, flags) in programs {
            let key = (machine.role.to_string(), program);
            peers.entry(key).or_default().push((*machine, flags));
        }
    }
    let mut differences = Vec::new();
    for ((_, program), peers) in peers {
        let flags = BTreeSet::from_iter(peers.iter().flat_map(|(_, flags)| flags.keys()));
        for flag in flags
            .into_iter()
            .filter(|it| !EXPECTED.contains(&it.as_str()))
        {
            let values = peers
                .iter()
                .filter_map(|(it, flags)| Some((*it, flags.get(flag)?)));
            let without = peers.iter().filter(|(_, flags)| !flags.contains_key(flag));
            differences.push(Difference {
                program: program.clone(),
                flag: flag.clone(),
                with: by_value(&Vec::from_iter(values)),
                without: without.map(|(it, _)| it.name.to_string()).collect(),
            });
        }
    }
    differences.retain(|it| it.with.len() > 1 || !it.without.is_empty());
    differences
}

/// Groups machines by their values. It is no difference if each has its own name or address there.
fn by_value(values: &[(&Machine, &String)]) -> Vec<Vec<String>> {
    let mut groups: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (machine, value) in values {
        let name = machine.name.to_string();
        let is_shared = values.iter().filter(|(_, it)| it == value).count() > 1;
        let key = match is_shared {
            true => (*value).clone(),
            false => value
                .replace(&machine.ip.to_string(), "*")
                .replace(&name, "*"),
        };
        groups.entry(key).or_default().push(name);
    }
    let mut groups = Vec::from_iter(groups.into_values());
    groups.sort();
    groups
}

#[cfg(test)]
mod tests {
    use quorate_model::{MachineName, Role};

    use super::*;

    #[test]
    fn flags_differ_unless_they_are_equal_or_name_their_own_machine() {
        let masters = [1, 2, 3].map(|number| Machine {
            name: MachineName(format!("master{number}")),
            role: Role::Master,
            ip: [192, 0, 2, number].into(),
            memory: 0,
            cpus: 0,
            labels: Vec::new(),
            taints: Vec::new(),
        });
        let machines = Vec::from_iter(masters.iter().map(|it| {
            let is_first = it.name.as_str() == "master1";
            let mut flags = BTreeMap::from([
                ("--own".to_owned(), format!("https://{}/{}", it.ip, it.name)),
                ("--shared".to_owned(), "master1,master2".to_owned()),
                ("--odd".to_owned(), is_first.to_string()),
            ]);
            flags.extend(is_first.then(|| ("--extra".to_owned(), String::new())));
            (it, Flags::from([("etcd".to_owned(), flags)]))
        }));
        let found = differences(&machines).into_iter();
        assert_eq!(
            Vec::from_iter(found.map(|it| format!("{} {:?} {:?}", it.flag, it.with, it.without))),
            [
                r#"--extra [["master1"]] ["master2", "master3"]"#,
                r#"--odd [["master1"], ["master2", "master3"]] []"#,
            ]
        );
    }
}
