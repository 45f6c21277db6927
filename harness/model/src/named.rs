//! A macro for enums whose variants have a keyword in YAML and JSON files.

/// Defines an enum from `Variant = "keyword"` pairs. The keywords are used by serde, `as_str`,
/// `Display` and `KEYWORDS`.
#[doc(hidden)]
#[macro_export]
macro_rules! named {
    ($(#[$about:meta])* $visibility:vis enum $type:ident { $($(#[$variant_about:meta])* $variant:ident = $name:literal,)* }) => {
        $(#[$about])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        $visibility enum $type { $($(#[$variant_about])* #[serde(rename = $name)] $variant,)* }

        impl $type {
            /// Every keyword with its variant.
            #[allow(dead_code, reason = "only some of these enums are read from files")]
            $visibility const KEYWORDS: &[(&str, Self)] = &[$(($name, Self::$variant)),*];

            /// Returns the variant's keyword.
            $visibility fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $name),* }
            }
        }

        impl std::fmt::Display for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.as_str())
            }
        }
    };
}
pub use named;
