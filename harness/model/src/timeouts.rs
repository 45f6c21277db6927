//! The multiplier that extends timeouts on a slow host.

use std::num::NonZeroU32;
use std::sync::LazyLock;

use crate::problem::Problem;

/// Returns the value of `QUORATE_TIMEOUT_MULTIPLIER`, or 1 if it is unset or invalid.
pub fn timeout_multiplier() -> u32 {
    static MULTIPLIER: LazyLock<u32> = LazyLock::new(|| check_multiplier().unwrap_or(1));
    *MULTIPLIER
}

/// Like [`timeout_multiplier`], but fails if the variable is set to anything but a positive
/// integer.
pub fn check_multiplier() -> Result<u32, Problem> {
    let Ok(text) = std::env::var("QUORATE_TIMEOUT_MULTIPLIER") else {
        return Ok(1);
    };
    text.parse().map(NonZeroU32::get).map_err(|_| {
        Problem::new(
            format!("QUORATE_TIMEOUT_MULTIPLIER has the invalid value `{text}`"),
            "set it to a positive integer such as `3`, or unset it",
        )
    })
}
