//! The run clock. A point in time is a [`Moment`], and a length of time is a [`Duration`].

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt;
use std::ops::{Add, Sub};
use std::time::Duration;

use jiff::SignedDuration;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};

/// A point in time during a run, serialized as the number of seconds since the run started.
///
/// Use [`crate::history::StepClock`] to display a moment.
#[derive(Clone, Copy, Default, PartialEq, PartialOrd, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Moment(f64);

impl Moment {
    /// Earlier than all other moments.
    pub const DISTANT_PAST: Self = Self(f64::NEG_INFINITY);
    /// The start of the run, and the default value.
    pub const START: Self = Self(0.0);
    /// Later than all other moments.
    pub const NEVER: Self = Self(f64::INFINITY);

    /// Creates a moment from the number of seconds since the run started.
    pub const fn from_secs(seconds: f64) -> Self {
        Self(seconds)
    }

    /// Returns the number of seconds since the run started, which is negative for earlier moments.
    pub const fn since_start(self) -> f64 {
        self.0
    }

    /// Returns the earlier of two moments.
    pub fn min(self, other: Self) -> Self {
        Self(self.0.min(other.0))
    }

    /// Returns the later of two moments.
    pub fn max(self, other: Self) -> Self {
        Self(self.0.max(other.0))
    }

    /// Restricts this moment to a range. Panics if `earliest` is after `latest`.
    pub fn clamp(self, earliest: Self, latest: Self) -> Self {
        Self(self.0.clamp(earliest.0, latest.0))
    }

    /// Compares two moments for sorting, earliest first.
    pub fn total_cmp(&self, other: &Self) -> Ordering {
        self.0.total_cmp(&other.0)
    }

    /// Returns the latest representable moment before this one.
    pub fn just_before(self) -> Self {
        Self(self.0.next_down())
    }

    /// Rounds to the precision of the event log, 0.1 ms.
    pub fn rounded(self) -> Self {
        Self(rounded(self.0))
    }

    /// Returns the signed number of seconds from `zero` to this moment.
    pub fn offset_from(self, zero: Self) -> f64 {
        rounded(self.0 - zero.0)
    }
}

/// Returns the elapsed time, rounded to 0.1 ms. Like [`std::time::Instant`], saturates at zero.
impl Sub for Moment {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        Duration::try_from_secs_f64(self.offset_from(earlier).max(0.0)).unwrap_or(Duration::MAX)
    }
}

impl Add<Duration> for Moment {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0 + duration.as_secs_f64())
    }
}

impl Sub<Duration> for Moment {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self(self.0 - duration.as_secs_f64())
    }
}

/// Subtracts an age that was measured on another clock, and may therefore be negative.
impl Sub<SignedDuration> for Moment {
    type Output = Self;

    fn sub(self, age: SignedDuration) -> Self {
        Self(self.0 - age.as_secs_f64())
    }
}

/// Formats as a plain number, as in the event log.
impl fmt::Debug for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, f)
    }
}

/// Uses the schema of `f64`. A derived schema would publish this type's doc comment.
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

/// Rounds seconds to the precision of the event log, 0.1 ms.
fn rounded(seconds: f64) -> f64 {
    (seconds * 1e4).round() / 1e4
}

/// Converts a latency to the form stored in events: milliseconds, with one decimal place.
pub fn milliseconds(latency: Duration) -> f64 {
    (latency.as_secs_f64() * 1e4).round() / 10.0
}

/// Converts durations to and from a number of seconds. Usable with `#[serde(with = "…")]`.
pub mod seconds {
    use std::time::Duration;

    use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

    /// Returns `duration` in seconds, rounded to 0.1 ms.
    pub fn of(duration: Duration) -> f64 {
        super::rounded(duration.as_secs_f64())
    }

    /// Serializes a duration as a number of seconds.
    pub fn serialize<S: Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_f64(of(*duration))
    }

    /// Deserializes a number of seconds. Fails if it is negative or overflows a `Duration`.
    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
        parse(f64::deserialize(deserializer)?)
    }

    fn parse<E: de::Error>(seconds: f64) -> Result<Duration, E> {
        Duration::try_from_secs_f64(super::rounded(seconds)).map_err(E::custom)
    }

    /// The equivalent for `Option<Duration>`.
    pub mod optional {
        use super::*;

        /// Serializes a number of seconds, or `null`.
        pub fn serialize<S: Serializer>(
            duration: &Option<Duration>,
            serializer: S,
        ) -> Result<S::Ok, S::Error> {
            duration.map(of).serialize(serializer)
        }

        /// Deserializes a number of seconds, or `null`.
        pub fn deserialize<'de, D: Deserializer<'de>>(
            deserializer: D,
        ) -> Result<Option<Duration>, D::Error> {
            let seconds = Option::<f64>::deserialize(deserializer)?;
            seconds.map(parse).transpose()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moment_subtraction_is_exact_and_saturates() {
        let [early, late] = [4.9, 5.0].map(Moment::from_secs);
        assert_eq!(late - early, Duration::from_millis(100));
        assert_eq!(early - late, Duration::ZERO);
        assert_eq!(early.offset_from(late), -0.1);
        assert_eq!(late - Moment::DISTANT_PAST, Duration::MAX);
        assert_eq!(Moment::NEVER - Moment::NEVER, Duration::ZERO);
    }
}
