//! Typed quantities for the parameters of faults and thresholds.

use quorate_model::text::format_size;
use quorate_syntax::rate::format_rate;
use serde::{Serialize, Serializer};

/// A percentage, such as an error rate. In a scenario file: `5%`.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd)]
pub struct Percentage(f64);

impl Percentage {
    /// Creates a percentage from a value between 0 and 100.
    pub fn new(percent: impl Into<f64>) -> Self {
        Self(percent.into())
    }
}

impl Serialize for Percentage {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&format_args!("{}%", self.0))
    }
}

/// A request rate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Rate(u32);

impl Rate {
    /// Creates a rate in requests per second.
    pub const fn per_second(requests: u32) -> Self {
        Self(requests)
    }
}

/// An amount of data. In a scenario file: `64MiB`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Size(u64);

impl Size {
    /// Creates a size in kibibytes.
    pub const fn kib(count: u32) -> Self {
        Self((count as u64) << 10)
    }

    /// Creates a size in mebibytes.
    pub const fn mib(count: u32) -> Self {
        Self((count as u64) << 20)
    }

    /// Creates a size in gibibytes.
    pub const fn gib(count: u32) -> Self {
        Self((count as u64) << 30)
    }
}

impl Serialize for Size {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&format_size(self.0))
    }
}

/// A network bandwidth. In a scenario file: `1mbit`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Bandwidth(u64);

impl Bandwidth {
    /// Creates a bandwidth in kilobits per second.
    pub const fn kbit(count: u32) -> Self {
        Self(count as u64 * 1_000)
    }

    /// Creates a bandwidth in megabits per second.
    pub const fn mbit(count: u32) -> Self {
        Self(count as u64 * 1_000_000)
    }
}

impl Serialize for Bandwidth {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&format_rate(self.0))
    }
}
