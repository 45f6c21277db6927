//! Replaces member IDs in etcd messages with machine names.

/// Rewrites an alarm such as `memberID:1234 alarm:NOSPACE` to name the member's machine. etcd
/// prints the ID in decimal, but the `machine` callback receives it in hexadecimal.
pub fn named(error: &str, machine: impl Fn(&str) -> Option<String>) -> String {
    let mut member = None;
    let mut words = Vec::new();
    for word in error.split(' ') {
        if let Some(id) = word
            .strip_prefix("memberID:")
            .and_then(|id| id.parse::<u64>().ok())
        {
            member =
                Some(machine(&format!("{id:x}")).unwrap_or_else(|| "an unknown member".to_owned()));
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
        let machine = |id: &str| (id == "a28").then(|| "master1".to_owned());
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
            assert_eq!(named(error, machine), expected);
        }
    }
}
