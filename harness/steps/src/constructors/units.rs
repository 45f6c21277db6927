//! Numbers with their units.

use quorate_model::text::format_size;
use quorate_syntax::rate::format_rate;
use serde::{Serialize, Serializer};

/// A part of a whole, such as the failed requests. In a scenario file: `5%`.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd)]
pub struct Percentage(f64);

impl Percentage {
    /// A percentage from 0 to 100.
    pub fn new(percent: impl Into<f64>) -> Self {
        Self(percent.into())
    }
}

impl Serialize for Percentage {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&format_args!("{}%", self.0))
    }
}

/// How often a client sends a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Rate(u32);

impl Rate {
    /// So many requests in a second.
    pub const fn per_second(requests: u32) -> Self {
        Self(requests)
    }
}

/// An amount of data. In a scenario file: `64MiB`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Size(u64);

impl Size {
    /// Kibibytes.
    pub const fn kib(count: u32) -> Self {
        Self((count as u64) << 10)
    }

    /// Mebibytes.
    pub const fn mib(count: u32) -> Self {
        Self((count as u64) << 20)
    }

    /// Gibibytes.
    pub const fn gib(count: u32) -> Self {
        Self((count as u64) << 30)
    }
}

impl Serialize for Size {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&format_size(self.0))
    }
}

/// The speed of a network. In a scenario file: `1mbit`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Bandwidth(u64);

impl Bandwidth {
    /// Kilobits per second.
    pub const fn kbit(count: u32) -> Self {
        Self(count as u64 * 1_000)
    }

    /// Megabits per second.
    pub const fn mbit(count: u32) -> Self {
        Self(count as u64 * 1_000_000)
    }
}

impl Serialize for Bandwidth {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&format_rate(self.0))
    }
}
