//! Set operations on time intervals, such as the periods in which a machine was off.

use std::ops::Range;
use std::time::Duration;

use crate::Moment;

/// A sorted set of disjoint time intervals. An ongoing period ends at [`Moment::NEVER`].
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Periods(Vec<Range<Moment>>);

impl Periods {
    /// Returns the set that covers all time.
    pub fn always() -> Self {
        (Moment::DISTANT_PAST..Moment::NEVER).into()
    }

    /// Iterates over the periods in order.
    pub fn iter(&self) -> impl Iterator<Item = Range<Moment>> {
        self.0.iter().cloned()
    }

    /// Returns the total length of the periods that fall within `time`.
    pub fn duration_within(&self, time: Range<Moment>) -> Duration {
        let parts = self
            .iter()
            .map(|period| period.end.min(time.end) - period.start.max(time.start));
        parts.fold(Duration::ZERO, Duration::saturating_add)
    }

    /// Returns true if any period overlaps `from..=to`.
    pub fn overlaps(&self, from: Moment, to: Moment) -> bool {
        self.iter()
            .any(|period| period.start <= to && from < period.end)
    }

    /// Returns true if the last period has not ended.
    pub fn is_ongoing(&self) -> bool {
        self.0.last().is_some_and(|last| last.end == Moment::NEVER)
    }

    /// Returns the times that are in both sets.
    pub fn intersection(&self, other: &Self) -> Self {
        self.without(&Self::always().without(other))
    }

    /// Returns the times that are in this set but not in `other`.
    pub fn without(&self, other: &Self) -> Self {
        let mut rest = Vec::new();
        for Range { mut start, end } in self.iter() {
            for hole in other.iter().take_while(|hole| hole.start < end) {
                rest.push(start..hole.start);
                start = start.max(hole.end);
            }
            rest.push(start..end);
        }
        rest.into_iter().collect()
    }
}

impl From<Range<Moment>> for Periods {
    fn from(period: Range<Moment>) -> Self {
        std::iter::once(period).collect()
    }
}

/// Merges overlapping and adjacent periods, and drops empty ones.
impl FromIterator<Range<Moment>> for Periods {
    fn from_iter<I: IntoIterator<Item = Range<Moment>>>(periods: I) -> Self {
        let mut periods: Vec<_> = periods
            .into_iter()
            .filter(|period| !period.is_empty())
            .collect();
        periods.sort_by(|one, other| one.start.total_cmp(&other.start));
        periods.dedup_by(|later, earlier| {
            let touches = later.start <= earlier.end;
            if touches {
                earlier.end = earlier.end.max(later.end);
            }
            touches
        });
        Self(periods)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn period(seconds: Range<f64>) -> Range<Moment> {
        Moment::from_secs(seconds.start)..Moment::from_secs(seconds.end)
    }

    #[test]
    fn periods_support_set_operations() {
        let one = Periods::from_iter([6.0..9.0, 1.0..3.0, 2.0..4.0, 5.0..5.0].map(period));
        let other = Periods::from_iter([0.0..2.0, 7.0..f64::INFINITY].map(period));
        assert_eq!(one.0, [1.0..4.0, 6.0..9.0].map(period));
        assert_eq!(one.without(&other).0, [2.0..4.0, 6.0..7.0].map(period));
        assert_eq!(one.intersection(&other).0, [1.0..2.0, 7.0..9.0].map(period));
        assert_eq!(
            one.duration_within(period(2.0..99.0)),
            Duration::from_secs(5)
        );
        assert!(other.is_ongoing() && !one.is_ongoing());
    }
}
