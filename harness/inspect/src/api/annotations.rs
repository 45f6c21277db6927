//! Decides which annotations Quorate reads. Ingress controllers take their settings from them.

/// Parts of the annotations with which controllers change a request's path, or run code that can.
const REWRITING: [&str; 10] = [
    "backend-path-prefix",
    "config-backend",
    "filter",
    "middlewares",
    "modifier",
    "plugin",
    "replace",
    "rewrite",
    "snippet",
    "transforms",
];

/// Whether an annotation with this key can change the path of a request.
pub(super) fn can_rewrite(key: &str) -> bool {
    REWRITING.iter().any(|part| key.contains(part))
}

/// Whether anything reads the annotation with this key.
pub(super) fn is_read(key: &str) -> bool {
    key.starts_with("quorate/")
        || key.contains("ingress")
        || key.ends_with("/auth-url")
        || can_rewrite(key)
}
