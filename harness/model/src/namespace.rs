//! Names of namespaced objects.

/// The namespace of objects that specify none.
pub const DEFAULT_NAMESPACE: &str = "default";

/// Returns an object's name as used in checks and events: `NAME` in the `default` namespace, and
/// `NAMESPACE/NAME` elsewhere.
pub fn qualified_name(namespace: &str, name: &str) -> String {
    match namespace {
        DEFAULT_NAMESPACE => name.to_owned(),
        _ => format!("{namespace}/{name}"),
    }
}
