//! The times of a run. A point in time is a [`Moment`], and a duration is a number of seconds, so
//! the two cannot be swapped.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt;
use std::ops::{Add, Sub};

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};

/// A point in time of a run. In JSON, it is the number of seconds since the run started.
///
/// Use a [`crate::history::StepClock`] to show it to people.
#[derive(Clone, Copy, Default, PartialEq, PartialOrd, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Moment(f64);

impl Moment {
    /// Earlier than all other moments.
    pub const LONG_AGO: Self = Self(f64::NEG_INFINITY);
    /// When the run started. This is the default.
    pub const START: Self = Self(0.0);
    /// Later than all other moments.
    pub const NEVER: Self = Self(f64::INFINITY);

    /// The moment this many seconds after the run started.
    pub const fn from_secs(seconds: f64) -> Self {
        Self(seconds)
    }

    /// The seconds since the run started. Before that, they are negative.
    pub const fn since_start(self) -> f64 {
        self.0
    }

    /// The earlier of the two.
    pub fn min(self, other: Self) -> Self {
        Self(self.0.min(other.0))
    }

    /// The later of the two.
    pub fn max(self, other: Self) -> Self {
        Self(self.0.max(other.0))
    }

    /// The nearest moment between two others. Panics if they are out of order.
    pub fn clamp(self, earliest: Self, latest: Self) -> Self {
        Self(self.0.clamp(earliest.0, latest.0))
    }

    /// The order for sorting, earliest first.
    pub fn total_cmp(&self, other: &Self) -> Ordering {
        self.0.total_cmp(&other.0)
    }

    /// The latest moment that is earlier than this one.
    pub fn just_before(self) -> Self {
        Self(self.0.next_down())
    }

    /// Rounds it to the precision of events.
    pub fn rounded(self) -> Self {
        Self(rounded(self.0))
    }
}

impl Sub for Moment {
    type Output = f64;

    fn sub(self, earlier: Self) -> f64 {
        self.0 - earlier.0
    }
}

impl Add<f64> for Moment {
    type Output = Self;

    fn add(self, seconds: f64) -> Self {
        Self(self.0 + seconds)
    }
}

impl Sub<f64> for Moment {
    type Output = Self;

    fn sub(self, seconds: f64) -> Self {
        Self(self.0 - seconds)
    }
}

/// A plain number, as in the event log.
impl fmt::Debug for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, f)
    }
}

/// A plain number. A derived schema would publish the comment of this type.
impl JsonSchema for Moment {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        f64::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        f64::json_schema(generator)
    }
}

/// Rounds seconds to the precision of events, a tenth of a millisecond.
pub fn rounded(seconds: f64) -> f64 {
    (seconds * 1e4).round() / 1e4
}
