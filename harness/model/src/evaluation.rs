//! The three-valued result of a check: true, false or unknown.
//!
//! A check is unknown when Quorate lacks the observations to decide it, for example while the API
//! is down. An unknown result never counts as evidence that the check is true or false.

use crate::{Mismatch, Moment, Symptom};

use serde::{Deserialize, Serialize};

/// The result of evaluating a check.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "result", content = "reason", rename_all = "kebab-case")]
pub enum Evaluation {
    /// Observations show that the check holds.
    True,
    /// Observations show that the check does not hold.
    False(Mismatch),
    /// There are not enough observations to decide.
    Unknown(Unknown),
}

/// The reason why a check could not be decided.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Unknown {
    /// The kind of problem that prevented a decision, which determines the verdict.
    pub obstacle: Obstacle,
    /// A human-readable explanation.
    pub reason: String,
    /// The time of the last conclusive observation, if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Moment>,
}

/// The cause of an unknown result, which determines the verdict if the result stays unknown.
///
/// Variants are in increasing order of precedence: [`Unknown::and`] keeps the greatest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Obstacle {
    /// The required observations have not arrived yet. Leads to the verdict `error`.
    TooEarly,
    /// The cluster is not reporting its state, for example because the API is down. Leads to
    /// `failed`.
    Cluster,
    /// Quorate or the host has a problem. Leads to `error`.
    Quorate,
}

impl Unknown {
    /// Creates an unknown result with no time of last observation.
    pub fn new(obstacle: Obstacle, reason: impl Into<String>) -> Self {
        Self {
            obstacle,
            reason: reason.into(),
            since: None,
        }
    }

    /// Sets the time of the last conclusive observation.
    pub fn since(self, at: Moment) -> Self {
        Self {
            since: Some(at),
            ..self
        }
    }

    /// Merges two unknown results, keeping both reasons, the greater obstacle and the earlier time.
    pub fn and(
        self,
        Self {
            obstacle,
            reason,
            since,
        }: Self,
    ) -> Self {
        Self {
            obstacle: self.obstacle.max(obstacle),
            reason: format!("{}; {reason}", self.reason),
            since: self.since.into_iter().chain(since).reduce(Moment::min),
        }
    }
}

impl From<Unknown> for Evaluation {
    fn from(unknown: Unknown) -> Self {
        Self::Unknown(unknown)
    }
}

impl Evaluation {
    /// Creates an unknown result.
    pub fn unknown(obstacle: Obstacle, reason: impl Into<String>) -> Self {
        Unknown::new(obstacle, reason).into()
    }

    /// Creates a `False` result with a reason, but no [`Symptom`] for diagnosis to work from.
    pub fn fails(reason: impl Into<String>) -> Self {
        Self::False(Mismatch::new(reason))
    }

    /// Extends the symptom of a false result. Other results are returned unchanged.
    #[must_use]
    pub fn with(self, symptom: impl Into<Symptom>) -> Self {
        match self {
            Self::False(mismatch) => Self::False(mismatch.with(symptom)),
            other => other,
        }
    }

    /// Returns the reason for a false or unknown result.
    pub fn reason(&self) -> Option<&str> {
        match self {
            Self::True => None,
            Self::False(Mismatch { reason, .. }) | Self::Unknown(Unknown { reason, .. }) => {
                Some(reason)
            }
        }
    }

    /// Returns `False` with `problem` as its reason, or `True` if there is no problem. Use this
    /// only with conclusive observations, because the result is never `Unknown`.
    pub fn from_problem(problem: Option<String>) -> Self {
        problem.map_or(Self::True, Self::fails)
    }

    /// Three-valued AND: false if any part is false, else unknown if any is unknown, else true.
    pub fn all(parts: impl IntoIterator<Item = Self>) -> Self {
        parts
            .into_iter()
            .fold(Self::True, |all, part| match (all, part) {
                (Self::False(one), Self::False(other)) => {
                    let both = one.map(|reason| format!("{reason}; {}", other.reason));
                    Self::False(both.with(other.symptom))
                }
                (Self::False(mismatch), _) | (_, Self::False(mismatch)) => Self::False(mismatch),
                (Self::Unknown(one), Self::Unknown(other)) => Self::Unknown(one.and(other)),
                (Self::True, part) | (part, Self::True) => part,
            })
    }

    /// Three-valued NOT: true becomes false with `reason`, false becomes true, and unknown stays.
    pub fn negated(self, reason: impl FnOnce() -> String) -> Self {
        match self {
            Self::True => Self::fails(reason()),
            Self::False(_) => Self::True,
            Self::Unknown(unknown) => Self::Unknown(unknown),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_prefers_false_over_unknown_over_true() {
        let wrong = |reason: &str| Evaluation::fails(reason);
        let early = || {
            Unknown::new(Obstacle::TooEarly, "early")
                .since(Moment::from_secs(7.0))
                .into()
        };
        let hidden = || {
            Unknown::new(Obstacle::Cluster, "hidden")
                .since(Moment::from_secs(3.0))
                .into()
        };
        let own = || Evaluation::unknown(Obstacle::Quorate, "own");
        assert_eq!(Evaluation::all([]), Evaluation::True);
        assert_eq!(
            Evaluation::all([wrong("a"), own(), Evaluation::True, wrong("b")]),
            wrong("a; b")
        );
        assert_eq!(Evaluation::all([own(), wrong("a")]), wrong("a"));
        let both = Unknown::new(Obstacle::Cluster, "early; hidden").since(Moment::from_secs(3.0));
        assert_eq!(
            Evaluation::all([early(), Evaluation::True, hidden()]),
            both.into()
        );
        assert_eq!(
            Evaluation::all([own(), hidden()]),
            Unknown::new(Obstacle::Quorate, "own; hidden")
                .since(Moment::from_secs(3.0))
                .into()
        );
    }
}
