//! Replaces member IDs in etcd messages with machine names.

use std::collections::BTreeMap;

use crate::MachineName;

/// Rewrites an alarm such as `memberID:1234 alarm:NOSPACE` to name the member's machine. etcd
/// prints the ID in decimal, but the keys of `machines` are hexadecimal.
pub fn named(error: &str, machines: &BTreeMap<String, MachineName>) -> String {
    let mut member = None;
    let mut words = Vec::new();
    for word in error.split(' ') {
        if let Some(id) = word
            .strip_prefix("memberID:")
            .and_then(|id| id.parse::<u64>().ok())
        {
            let machine = machines.get(&format!("{id:x}"));
            member = Some(machine.map_or("an unknown member", MachineName::as_str));
            continue;
        }
        match (word.strip_prefix("alarm:"), member.take()) {
            (Some(alarm), Some(member)) => words.push(format!("alarm {alarm} of {member}")),
            (_, _) => words.push(word.to_owned()),
        }
    }
    words.join(" ").trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn named_replaces_member_id_with_machine() {
        let machines = [("a28".to_owned(), "master1".into())].into();
        for (error, expected) in [
            ("memberID:2600 alarm:NOSPACE ", "alarm NOSPACE of master1"),
            (
                "memberID:1 alarm:CORRUPT",
                "alarm CORRUPT of an unknown member",
            ),
            (
                "cannot connect: Connection refused",
                "cannot connect: Connection refused",
            ),
        ] {
            assert_eq!(named(error, &machines), expected);
        }
    }
}
