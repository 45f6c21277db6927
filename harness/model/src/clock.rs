//! The times of a run. A point in time is a [`Moment`], and a length of time is a [`Duration`].

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt;
use std::ops::{Add, Sub};
use std::time::Duration;

use jiff::SignedDuration;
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
    pub const DISTANT_PAST: Self = Self(f64::NEG_INFINITY);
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

    /// Its position on an axis that starts at `zero`, in seconds. It is negative before that.
    pub fn offset_from(self, zero: Self) -> f64 {
        rounded(self.0 - zero.0)
    }
}

/// The time from an earlier moment to this one, with the precision of events. As with
/// [`std::time::Instant`], it is zero if the other one is later.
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

/// For an age that another clock has measured, which may be negative.
impl Sub<SignedDuration> for Moment {
    type Output = Self;

    fn sub(self, age: SignedDuration) -> Self {
        Self(self.0 - age.as_secs_f64())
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
fn rounded(seconds: f64) -> f64 {
    (seconds * 1e4).round() / 1e4
}

/// A latency as events have it: in milliseconds, with one decimal.
pub fn milliseconds(latency: Duration) -> f64 {
    (latency.as_secs_f64() * 1e4).round() / 10.0
}

/// Durations as files and statistics have them: a number of seconds. Also for `#[serde(with = "…")]`.
pub mod seconds {
    use std::time::Duration;

    use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

    /// The seconds of a duration, with the precision of events.
    pub fn of(duration: Duration) -> f64 {
        super::rounded(duration.as_secs_f64())
    }

    /// Writes the number.
    pub fn serialize<S: Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_f64(of(*duration))
    }

    /// Reads the number. Fails if it is negative, or too large for a duration.
    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
        parse(f64::deserialize(deserializer)?)
    }

    fn parse<E: de::Error>(seconds: f64) -> Result<Duration, E> {
        Duration::try_from_secs_f64(super::rounded(seconds)).map_err(E::custom)
    }

    /// The same for a duration that may be absent.
    pub mod optional {
        use super::*;

        /// Writes the number, or `null`.
        pub fn serialize<S: Serializer>(
            duration: &Option<Duration>,
            serializer: S,
        ) -> Result<S::Ok, S::Error> {
            duration.map(of).serialize(serializer)
        }

        /// Reads the number, or `null`.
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
    fn the_time_between_moments_is_exact_and_never_negative() {
        let [early, late] = [4.9, 5.0].map(Moment::from_secs);
        assert_eq!(late - early, Duration::from_millis(100));
        assert_eq!(early - late, Duration::ZERO);
        assert_eq!(early.offset_from(late), -0.1);
        assert_eq!(late - Moment::DISTANT_PAST, Duration::MAX);
        assert_eq!(Moment::NEVER - Moment::NEVER, Duration::ZERO);
    }
}
