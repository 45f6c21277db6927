//! The factor by which time limits grow on a slow host.

use std::num::NonZeroU32;
use std::sync::LazyLock;

use crate::problem::Problem;

/// How many times slower than normal this host is: the value of `QUORATE_TIMEOUT_MULTIPLIER`, or 1.
pub fn slowness() -> u32 {
    static SLOWNESS: LazyLock<u32> = LazyLock::new(|| check().unwrap_or(1));
    *SLOWNESS
}

/// The same, but an invalid value is an error.
pub fn check() -> Result<u32, Problem> {
    let Ok(text) = std::env::var("QUORATE_TIMEOUT_MULTIPLIER") else {
        return Ok(1);
    };
    text.parse().map(NonZeroU32::get).map_err(|_| {
        Problem::new(
            format!("QUORATE_TIMEOUT_MULTIPLIER is `{text}`"),
            "set it to a whole number such as `3`, or unset it",
        )
    })
}
