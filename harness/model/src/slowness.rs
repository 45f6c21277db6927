//! The factor by which time limits grow on a slow host.

use std::sync::LazyLock;

/// How many times slower than normal this host is: the value of `QUORATE_SLOWNESS`, or 1.
pub fn slowness() -> u32 {
    static SLOWNESS: LazyLock<u32> = LazyLock::new(|| {
        std::env::var("QUORATE_SLOWNESS")
            .ok()
            .and_then(|value| value.parse().ok())
            .unwrap_or(1)
            .max(1)
    });
    *SLOWNESS
}
