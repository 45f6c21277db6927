//! Keys that the language no longer has, and what replaces them.

/// Each old key with its replacement.
const RENAMED: [(&str, &str); 10] = [
    ("resume", "restore"),
    ("start-service", "restore"),
    ("start-unit", "restore"),
    ("stop-unit", "stop-service"),
    ("unit", "service"),
    ("pause-below", "outage-below"),
    ("gap-below", "outage-below"),
    ("writes", "rate"),
    ("on", "from"),
    ("for", "valid-for"),
];

/// The key to write instead, in mappings that have it.
pub(crate) fn replacement(key: &str) -> Option<&'static str> {
    RENAMED
        .iter()
        .find(|(old, _)| *old == key)
        .map(|(_, new)| *new)
}
