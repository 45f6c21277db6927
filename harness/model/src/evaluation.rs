//! The three answers to a check: it is true, it is false, or nobody could look. The third is never
//! evidence for one of the others.

use crate::{Mismatch, Moment, Symptom};

use serde::{Deserialize, Serialize};

/// The answer to a check.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "result", content = "reason", rename_all = "kebab-case")]
pub enum Evaluation {
    /// Quorate has seen that it is true.
    True,
    /// Quorate has seen that it is false, for this reason.
    False(Mismatch),
    /// Nobody could look.
    Unknown(Unknown),
}

/// Why nobody could look.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Unknown {
    /// What keeps Quorate from looking.
    pub obstacle: Obstacle,
    /// The details, for the user.
    pub reason: String,
    /// When the last evidence arrived, if that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Moment>,
}

/// What keeps Quorate from looking. It decides the verdict if the doubt lasts. Of several
/// obstacles, the last in this list counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Obstacle {
    /// The evidence has not arrived yet. The run is broken.
    TooEarly,
    /// The cluster does not show its state, for example because its API is down. The run has
    /// failed.
    Cluster,
    /// Quorate or its host has a problem. The run is broken.
    Quorate,
}

impl Unknown {
    /// A doubt without a time of the last evidence.
    pub fn new(obstacle: Obstacle, reason: impl Into<String>) -> Self {
        Self {
            obstacle,
            reason: reason.into(),
            since: None,
        }
    }

    /// The same doubt, if the last evidence arrived at this time.
    pub fn since(self, at: Moment) -> Self {
        Self {
            since: Some(at),
            ..self
        }
    }

    /// Both doubts as one.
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
    /// Nobody could look.
    pub fn unknown(obstacle: Obstacle, reason: impl Into<String>) -> Self {
        Unknown::new(obstacle, reason).into()
    }

    /// False for this reason.
    pub fn fails(reason: impl Into<String>) -> Self {
        Self::False(Mismatch::new(reason))
    }

    /// Adds to the symptom, if it is false.
    #[must_use]
    pub fn with(self, symptom: impl Into<Symptom>) -> Self {
        match self {
            Self::False(mismatch) => Self::False(mismatch.with(symptom)),
            other => other,
        }
    }

    /// Why it is false or unknown. `None` if it is true.
    pub fn reason(&self) -> Option<&str> {
        match self {
            Self::True => None,
            Self::False(Mismatch { reason, .. }) | Self::Unknown(Unknown { reason, .. }) => {
                Some(reason)
            }
        }
    }

    /// False if there is a problem, and true otherwise. Only for things that Quorate has seen.
    pub fn unless(problem: Option<String>) -> Self {
        problem.map_or(Self::True, Self::fails)
    }

    /// False if any part is false. Otherwise unknown if any part is unknown.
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

    /// The opposite, which is false for this reason. The opposite of unknown is unknown.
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
    fn a_false_part_decides_and_otherwise_an_unknown_one() {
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
