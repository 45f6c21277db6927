//! Finds flags that differ between machines of the same role. A setting that was changed on only
//! one machine often goes unnoticed until a failover.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::snapshot::{Difference, MachineSnapshot, ProgramFile};
use quorate_model::{MachineName, Role};

/// Flags that normally differ, because they depend on the order in which etcd members joined.
const EXPECTED_TO_DIFFER: [&str; 3] = ["--initial-cluster", "--initial-cluster-state", "--name"];

/// One machine's flag values, keyed by program and then by flag name.
pub(crate) type Flags = BTreeMap<String, BTreeMap<String, String>>;

/// A machine and its flags. The values may be secret, so this type is never stored or logged.
pub(crate) struct MachineFlags {
    pub(crate) name: MachineName,
    pub(crate) address: String,
    pub(crate) role: Role,
    pub(crate) flags: Flags,
}

impl MachineFlags {
    /// Only files that must match on all masters have a digest.
    fn digest(&self, file: &ProgramFile) -> Option<&String> {
        self.flags.get(&file.program)?.get(&file.path)
    }
}

/// Returns the flags that are missing or different on some machines of a role.
pub(crate) fn differences(machines: &[MachineFlags]) -> Vec<Difference> {
    let mut peers: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for machine in machines {
        for (program, flags) in &machine.flags {
            let key = (machine.role.to_string(), program);
            peers.entry(key).or_default().push((machine, flags));
        }
    }
    let mut differences = Vec::new();
    for ((_, program), peers) in peers {
        let mut names: BTreeSet<_> = peers.iter().flat_map(|(_, flags)| flags.keys()).collect();
        names.retain(|flag| !EXPECTED_TO_DIFFER.contains(&flag.as_str()));
        for flag in names {
            let values = peers
                .iter()
                .filter_map(|(machine, flags)| Some((*machine, flags.get(flag)?)));
            let values = Vec::from_iter(values);
            // A missing digest is not a difference: the program may be stopped, or the read may
            // have timed out.
            let is_digest =
                flag.starts_with('/') && values.iter().any(|(_, value)| !value.is_empty());
            let without = peers
                .iter()
                .filter(|(_, flags)| !is_digest && !flags.contains_key(flag));
            differences.push(Difference {
                program: program.clone(),
                flag: flag.clone(),
                with: by_value(&values),
                without: without.map(|(machine, _)| machine.name.clone()).collect(),
            });
        }
    }
    differences.retain(|difference| difference.with.len() > 1 || !difference.without.is_empty());
    differences
}

/// Stops treating a file as edited if the same program has already loaded identical contents on
/// another machine. For example, `kubeadm join` rewrites the CA certificate of an external etcd.
pub(super) fn ignore_edits_in_use(
    all: &[MachineFlags],
    snapshots: &mut BTreeMap<MachineName, MachineSnapshot>,
) {
    let loaded_by_peer = |machine: &MachineFlags, file: &ProgramFile| {
        let has_loaded = |peer: &&MachineFlags| !snapshots[&peer.name].edited.contains(file);
        let mut peers = all.iter().filter(has_loaded);
        let digest = machine.digest(file);
        digest.is_some() && peers.any(|peer| peer.digest(file) == digest)
    };
    let remaining = Vec::from_iter(all.iter().map(|machine| {
        let mut edited = snapshots[&machine.name].edited.clone();
        edited.retain(|file| !loaded_by_peer(machine, file));
        (&machine.name, edited)
    }));
    for (name, edited) in remaining {
        snapshots.entry(name.clone()).or_default().edited = edited;
    }
}

/// Groups machines by flag value. Values that differ only in the machine's own name or address
/// count as equal.
fn by_value(values: &[(&MachineFlags, &String)]) -> Vec<Vec<MachineName>> {
    let mut groups: BTreeMap<String, Vec<_>> = BTreeMap::new();
    for (machine, value) in values {
        let mut equal = values.iter().filter(|(_, other)| other == value);
        let key = match equal.nth(1) {
            Some(_) => (*value).clone(),
            None => value
                .replace(&machine.address, "*")
                .replace(machine.name.as_str(), "*"),
        };
        groups.entry(key).or_default().push(machine.name.clone());
    }
    let mut groups = Vec::from_iter(groups.into_values());
    groups.sort();
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edit_is_ignored_only_if_a_peer_has_loaded_the_same_contents() {
        let still_edited = |masters: [(&str, bool); 3]| {
            let file = ProgramFile {
                program: "etcd".to_owned(),
                path: "/ca.pem".to_owned(),
            };
            let mut all = Vec::new();
            let mut snapshots = BTreeMap::<_, MachineSnapshot>::new();
            for (index, (digest, is_edited)) in masters.into_iter().enumerate() {
                let name = MachineName::from(format!("master{}", index + 1));
                let snapshot = snapshots.entry(name.clone()).or_default();
                snapshot.edited.extend(is_edited.then(|| file.clone()));
                let digests = BTreeMap::from([(file.path.clone(), digest.to_owned())]);
                all.push(MachineFlags {
                    name,
                    address: String::new(),
                    role: Role::Master,
                    flags: Flags::from([(file.program.clone(), digests)]),
                });
            }
            ignore_edits_in_use(&all, &mut snapshots);
            snapshots.retain(|_, snapshot| !snapshot.edited.is_empty());
            Vec::from_iter(snapshots.into_keys())
        };
        assert_eq!(
            still_edited([("old", false), ("old", true), ("new", true)]),
            ["master3"]
        );
        assert_eq!(still_edited([("new", true); 3]).len(), 3);
    }

    #[test]
    fn differences_ignores_own_name_and_address() {
        let machines = [1, 2, 3].map(|number| {
            let name = MachineName::from(format!("master{number}"));
            let address = format!("192.0.2.{number}");
            let mut flags = BTreeMap::from([
                ("--own".to_owned(), format!("https://{address}/{name}")),
                ("--shared".to_owned(), "master1,master2".to_owned()),
                ("--odd".to_owned(), (number == 1).to_string()),
            ]);
            if number == 1 {
                flags.insert("--extra".to_owned(), String::new());
            }
            if number == 1 {
                flags.insert("/ca.crt".to_owned(), "digest".to_owned());
            }
            MachineFlags {
                name,
                address,
                role: Role::Master,
                flags: Flags::from([("etcd".to_owned(), flags)]),
            }
        });
        let found = differences(&machines).into_iter();
        let described = found
            .map(|found| serde_json::json!([found.flag, found.with, found.without]).to_string());
        assert_eq!(
            Vec::from_iter(described),
            [
                r#"["--extra",[["master1"]],["master2","master3"]]"#,
                r#"["--odd",[["master1"],["master2","master3"]],[]]"#,
            ]
        );
    }
}
