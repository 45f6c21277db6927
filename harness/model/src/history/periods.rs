//! Sets of times, such as those in which a machine was off.

use std::ops::Range;

use crate::event::rounded;

/// Periods that do not overlap, in order. Times are in seconds since the run started, and a period
/// that is not over ends at infinity.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Periods(Vec<Range<f64>>);

impl Periods {
    /// All times.
    pub fn always() -> Self {
        (f64::NEG_INFINITY..f64::INFINITY).into()
    }

    /// The periods, in order.
    pub fn iter(&self) -> impl Iterator<Item = Range<f64>> {
        self.0.iter().cloned()
    }

    /// How many seconds of this time they cover.
    pub fn seconds_within(&self, time: Range<f64>) -> f64 {
        let parts = self
            .iter()
            .map(|it| it.end.min(time.end) - it.start.max(time.start));
        rounded(parts.fold(0.0, |sum, part| sum + part.max(0.0)))
    }

    /// Whether one of them has a moment in common with this time.
    pub fn overlaps(&self, from: f64, to: f64) -> bool {
        self.iter().any(|it| it.start <= to && from < it.end)
    }

    /// Whether the last one is not over.
    pub fn is_ongoing(&self) -> bool {
        self.0.last().is_some_and(|last| last.end == f64::INFINITY)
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

impl From<Range<f64>> for Periods {
    fn from(period: Range<f64>) -> Self {
        std::iter::once(period).collect()
    }
}

/// Merges the periods that overlap or touch, and drops empty ones.
impl FromIterator<Range<f64>> for Periods {
    fn from_iter<I: IntoIterator<Item = Range<f64>>>(periods: I) -> Self {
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

    #[test]
    fn periods_behave_like_sets() {
        let one = Periods::from_iter([6.0..9.0, 1.0..3.0, 2.0..4.0, 5.0..5.0]);
        let other = Periods::from_iter([0.0..2.0, 7.0..f64::INFINITY]);
        assert_eq!(one.0, [1.0..4.0, 6.0..9.0]);
        assert_eq!(one.without(&other).0, [2.0..4.0, 6.0..7.0]);
        assert_eq!(one.intersection(&other).0, [1.0..2.0, 7.0..9.0]);
        assert_eq!(one.seconds_within(2.0..99.0), 5.0);
        assert!(other.is_ongoing() && !one.is_ongoing());
    }
}
