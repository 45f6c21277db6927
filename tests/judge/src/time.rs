//! Time intervals and sets of intervals, in seconds since the start of the run.

#[derive(Debug, Clone, Copy)]
pub(crate) struct Period {
    pub(crate) start: f64,
    pub(crate) end: f64,
}

/// The end time of a period that never ends.
pub(crate) const FOREVER: f64 = 1e9;

impl Period {
    pub(crate) fn new(start: f64, end: f64) -> Self {
        Self { start, end }
    }

    pub(crate) fn seconds(self) -> f64 {
        (self.end - self.start).max(0.0)
    }

    pub(crate) fn contains(self, time: f64) -> bool {
        self.start <= time && time <= self.end
    }

    pub(crate) fn within(self, other: Self) -> Self {
        Self::new(self.start.max(other.start), self.end.min(other.end))
    }

    pub(crate) fn touches(self, other: Self) -> bool {
        let both = self.within(other);
        both.start <= both.end
    }

    pub(crate) fn widened(self, by: f64) -> Self {
        Self::new(self.start - by, self.end + by)
    }
}

/// A sorted set of non-overlapping periods.
#[derive(Debug, Clone, Default)]
pub(crate) struct Periods(pub(crate) Vec<Period>);

impl FromIterator<Period> for Periods {
    fn from_iter<T: IntoIterator<Item = Period>>(periods: T) -> Self {
        let mut sorted = Vec::from_iter(
            periods
                .into_iter()
                .filter(|period| period.start <= period.end),
        );
        sorted.sort_by(|a, b| a.start.total_cmp(&b.start));
        let mut merged: Vec<Period> = Vec::new();
        for period in sorted {
            match merged.last_mut() {
                Some(last) if period.start <= last.end => last.end = last.end.max(period.end),
                _ => merged.push(period),
            }
        }
        Self(merged)
    }
}

impl Periods {
    pub(crate) fn union(&self, other: &Self) -> Self {
        self.0.iter().chain(&other.0).copied().collect()
    }

    pub(crate) fn widened(&self, by: f64) -> Self {
        self.0.iter().map(|period| period.widened(by)).collect()
    }

    pub(crate) fn contain(&self, time: f64) -> bool {
        self.0.iter().any(|period| period.contains(time))
    }

    pub(crate) fn touch(&self, period: Period) -> bool {
        self.0.iter().any(|other| other.touches(period))
    }

    /// Returns the complement of this set.
    pub(crate) fn gaps(&self) -> Self {
        let starts = [-FOREVER]
            .into_iter()
            .chain(self.0.iter().map(|period| period.end));
        let ends = self.0.iter().map(|period| period.start).chain([FOREVER]);
        Self(
            starts
                .zip(ends)
                .map(|(start, end)| Period::new(start, end))
                .collect(),
        )
    }

    /// Returns how many seconds of `period` lie outside this set.
    pub(crate) fn subtract_from(&self, period: Period) -> f64 {
        let inside: f64 = self
            .0
            .iter()
            .map(|other| other.within(period).seconds())
            .sum();
        period.seconds() - inside
    }
}
