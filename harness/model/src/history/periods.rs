//! Sets of times, such as those in which a machine was off.

use std::ops::Range;
use std::time::Duration;

use crate::Moment;

/// Periods that do not overlap, in order. A period that is not over ends at [`Moment::NEVER`].
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Periods(Vec<Range<Moment>>);

impl Periods {
    /// All times.
    pub fn always() -> Self {
        (Moment::DISTANT_PAST..Moment::NEVER).into()
    }

    /// The periods, in order.
    pub fn iter(&self) -> impl Iterator<Item = Range<Moment>> {
        self.0.iter().cloned()
    }

    /// How much of this time they cover.
    pub fn duration_within(&self, time: Range<Moment>) -> Duration {
        let parts = self
            .iter()
            .map(|it| it.end.min(time.end) - it.start.max(time.start));
        parts.fold(Duration::ZERO, Duration::saturating_add)
    }

    /// Whether one of them has a moment in common with this time.
    pub fn overlaps(&self, from: Moment, to: Moment) -> bool {
        self.iter().any(|it| it.start <= to && from < it.end)
    }

    /// Whether the last one is not over.
    pub fn is_ongoing(&self) -> bool {
        self.0.last().is_some_and(|last| last.end == Moment::NEVER)
    }

    /// The times that are in both.
    pub fn intersection(&self, other: &Self) -> Self {
        self.without(&Self::always().without(other))
    }

    /// The times that are not in the other.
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

/// Merges the periods that overlap or touch, and drops empty ones.
impl FromIterator<Range<Moment>> for Periods {
    fn from_iter<I: IntoIterator<Item = Range<Moment>>>(periods: I) -> Self {
        let mut periods: Vec<_> = periods.into_iter().filter(|it| !it.is_empty()).collect();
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
    fn periods_behave_like_sets() {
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
