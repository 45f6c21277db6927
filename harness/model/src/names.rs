//! The names of machines, pods and Services. A workload's name is an [`Owner`](crate::Owner).

use std::borrow::{Borrow, Cow};
use std::fmt;
use std::ops::Deref;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};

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

/// Returns the namespace and the name in `NAME` or `NAMESPACE/NAME`.
pub fn split_name(qualified: &str) -> (&str, &str) {
    qualified
        .split_once('/')
        .unwrap_or((DEFAULT_NAMESPACE, qualified))
}

/// Declares a name that is stored, ordered and displayed as its string.
macro_rules! name_type {
    ($(#[$about:meta])* pub struct $type:ident(String);) => {
        $(#[$about])*
        #[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $type(String);

        impl $type {
            /// Returns the name as a string slice.
            pub fn as_str(&self) -> &str { &self.0 }
        }

        impl From<&str> for $type {
            fn from(text: &str) -> Self { Self(text.to_owned()) }
        }

        impl From<String> for $type {
            fn from(text: String) -> Self { Self(text) }
        }

        impl Deref for $type {
            type Target = str;
            fn deref(&self) -> &str { &self.0 }
        }

        impl AsRef<str> for $type {
            fn as_ref(&self) -> &str { &self.0 }
        }

        impl Borrow<str> for $type {
            fn borrow(&self) -> &str { &self.0 }
        }

        impl PartialEq<str> for $type {
            fn eq(&self, other: &str) -> bool { self.0 == other }
        }

        impl PartialEq<&str> for $type {
            fn eq(&self, other: &&str) -> bool { self.0 == *other }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result { f.pad(&self.0) }
        }

        impl JsonSchema for $type {
            fn inline_schema() -> bool { true }
            fn schema_name() -> Cow<'static, str> { String::schema_name() }
            fn json_schema(all: &mut SchemaGenerator) -> Schema { String::json_schema(all) }
        }
    };
}

name_type! {
    /// The name of a machine: a lowercase DNS label. [`crate::NodeMapping`] finds it for a node.
    /// A node that the cluster file does not list stands for a machine of the same name.
    pub struct MachineName(String);
}

name_type! {
    /// The name of a pod: `NAME` in the `default` namespace, and `NAMESPACE/NAME` elsewhere.
    pub struct PodName(String);
}

impl PodName {
    /// Creates the name from its parts.
    pub fn new(namespace: &str, name: &str) -> Self {
        Self(qualified_name(namespace, name))
    }

    /// Returns the name without its namespace.
    pub fn short(&self) -> &str {
        split_name(self).1
    }

    /// Returns the pod's namespace.
    pub fn namespace(&self) -> &str {
        split_name(self).0
    }
}

name_type! {
    /// The name of a Service: `NAMESPACE/NAME`, even in the `default` namespace.
    pub struct ServiceName(String);
}

impl ServiceName {
    /// Creates the name from its parts.
    pub fn new(namespace: &str, name: &str) -> Self {
        Self(format!("{namespace}/{name}"))
    }

    /// Returns the name without its namespace.
    pub fn short(&self) -> &str {
        split_name(self).1
    }

    /// Returns the Service's namespace.
    pub fn namespace(&self) -> &str {
        self.split_once('/').unwrap_or_default().0
    }
}
