//! The points of the contract, and the result for each.

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, Instant};

/// A promise that every provider makes, in the order of the output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "`as_str` describes them")]
pub enum Point {
    ComesUp,
    Address,
    Hostname,
    Ssh,
    OtherRunsUnaffected,
    PauseFreezes,
    PauseIsSilent,
    ResumeContinues,
    PauseReported,
    ClockSkewed,
    ClockRestored,
    ClockChangeReported,
    CableCuts,
    CableIsSilent,
    CableKeepsSsh,
    CableRestores,
    CableReported,
    HaltIsClean,
    HaltSaysGoodbye,
    HaltKeepsFiles,
    HaltReported,
    KillSparesHost,
    KillAtOnce,
    KillIsAbrupt,
    KillIsSilent,
    KillReported,
    DiskSurvives,
    UnsyncedIsLost,
    RestartReported,
    NewBootId,
    IdentityKept,
    DestroyLeavesNothing,
    DestroyReported,
    HalfCreatedFound,
    HalfCreatedRemoved,
}

impl Point {
    /// All points.
    pub const ALL: [Self; 35] = [
        Self::ComesUp,
        Self::Address,
        Self::Hostname,
        Self::Ssh,
        Self::OtherRunsUnaffected,
        Self::PauseFreezes,
        Self::PauseIsSilent,
        Self::ResumeContinues,
        Self::PauseReported,
        Self::ClockSkewed,
        Self::ClockRestored,
        Self::ClockChangeReported,
        Self::CableCuts,
        Self::CableIsSilent,
        Self::CableKeepsSsh,
        Self::CableRestores,
        Self::CableReported,
        Self::HaltIsClean,
        Self::HaltSaysGoodbye,
        Self::HaltKeepsFiles,
        Self::HaltReported,
        Self::KillSparesHost,
        Self::KillAtOnce,
        Self::KillIsAbrupt,
        Self::KillIsSilent,
        Self::KillReported,
        Self::DiskSurvives,
        Self::UnsyncedIsLost,
        Self::RestartReported,
        Self::NewBootId,
        Self::IdentityKept,
        Self::DestroyLeavesNothing,
        Self::DestroyReported,
        Self::HalfCreatedFound,
        Self::HalfCreatedRemoved,
    ];

    /// The promise, as a sentence.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ComesUp => "machines start, and are reported as running",
            Self::Address => {
                "each machine has its address on the private network, and they reach each other"
            }
            Self::Hostname => "each machine has its host name",
            Self::Ssh => "commands run as root, with unchanged arguments",
            Self::OtherRunsUnaffected => "removing another run leaves the machines alone",
            Self::PauseIsSilent => "a paused machine is silent",
            Self::PauseFreezes => "a paused machine does nothing",
            Self::ResumeContinues => "a resumed machine continues where it was",
            Self::PauseReported => "the provider reports whether a machine is paused",
            Self::ClockSkewed => "a skewed clock stays wrong",
            Self::ClockRestored => "the clock can be restored",
            Self::ClockChangeReported => "`restore` notices if something else changed the clock",
            Self::CableIsSilent => "a machine with a pulled cable is silent",
            Self::CableCuts => {
                "a machine with a pulled cable is not reachable on the private network"
            }
            Self::CableKeepsSsh => "Quorate can still log in to a machine with a pulled cable",
            Self::CableRestores => {
                "with the cable plugged in again, the machine has the same address"
            }
            Self::CableReported => "the provider reports whether the cable is plugged in",
            Self::HaltKeepsFiles => "a halted machine keeps unsynced files",
            Self::HaltSaysGoodbye => "a halted machine closes its connections",
            Self::HaltIsClean => "a halted machine stops its services",
            Self::KillSparesHost => "a kill stops no file system but the machine's own",
            Self::HaltReported => "the provider reports a halted machine as stopped",
            Self::KillAtOnce => "a killed machine is off at once",
            Self::KillIsSilent => "a killed machine is silent",
            Self::KillIsAbrupt => "a killed machine does not stop its services",
            Self::KillReported => "the provider reports a killed machine as stopped",
            Self::UnsyncedIsLost => "unsynced files do not survive a kill",
            Self::DiskSurvives => "synced files survive a kill",
            Self::NewBootId => {
                "a restarted machine has a new boot id, by which kubelet notices the reboot"
            }
            Self::RestartReported => "the provider reports a restart",
            Self::IdentityKept => "a restarted machine keeps its address and host name",
            Self::DestroyLeavesNothing => "nothing is left of destroyed machines",
            Self::DestroyReported => "the provider reports a destroyed machine as absent",
            Self::HalfCreatedFound => "half-created machines are found after Vagrant was killed",
            Self::HalfCreatedRemoved => {
                "half-created machines are removed after Vagrant was killed"
            }
        }
    }
}

/// The result for a point.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Finding {
    /// The provider behaves as expected. Contains what was observed.
    Holds(String),
    /// The provider does not behave as expected. Contains what was observed.
    Broken(String),
    /// The provider does not support this. Contains the reason.
    NotOffered(String),
}

/// The results for a provider.
#[derive(Debug)]
pub struct Findings {
    provider: String,
    started: Instant,
    by_point: BTreeMap<Point, (Finding, Duration)>,
}

impl Findings {
    pub(super) fn of(provider: &str) -> Self {
        Self {
            provider: provider.to_owned(),
            started: Instant::now(),
            by_point: BTreeMap::new(),
        }
    }

    /// Records a result. A point holds if all of its results are good.
    pub(super) fn add(&mut self, point: Point, seen: Result<impl Into<String>, impl Into<String>>) {
        self.record(
            point,
            match seen {
                Ok(seen) => Finding::Holds(seen.into()),
                Err(seen) => Finding::Broken(seen.into()),
            },
        );
    }

    pub(super) fn fail(&mut self, point: Point, seen: impl Into<String>) {
        self.record(point, Finding::Broken(seen.into()));
    }

    /// Fails the points that have no result.
    pub(super) fn not_reached(&mut self, points: &[Point], because: &str) {
        for point in points
            .iter()
            .filter(|point| !self.by_point.contains_key(*point))
            .copied()
            .collect::<Vec<_>>()
        {
            self.fail(point, format!("not reached: {because}"));
        }
    }

    pub(super) fn record(&mut self, point: Point, finding: Finding) {
        let at = self.started.elapsed();
        // On an emulated host, the whole test takes an hour.
        eprintln!("{at:.0?}: {point:?}: {finding:?}");
        // One failure is enough.
        if !matches!(self.by_point.get(&point), Some((Finding::Broken(_), _))) {
            self.by_point.insert(point, (finding, at));
        }
    }

    /// The result for a point.
    pub fn about(&self, point: Point) -> Option<&Finding> {
        self.by_point.get(&point).map(|(finding, _)| finding)
    }

    /// Whether all points have a result, and none is broken.
    pub fn kept(&self) -> bool {
        let kept = |point: Point| {
            matches!(
                self.about(point),
                Some(Finding::Holds(_) | Finding::NotOffered(_))
            )
        };
        Point::ALL.into_iter().all(kept)
    }
}

impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "contract of provider {}, {:.0} s:",
            self.provider,
            self.started.elapsed().as_secs_f64()
        )?;
        for point in Point::ALL {
            let Some((finding, at)) = self.by_point.get(&point) else {
                writeln!(f, "       -    NOT REACHED  {}", point.as_str())?;
                continue;
            };
            let (mark, seen) = match finding {
                Finding::Holds(seen) => ("ok         ", seen),
                Finding::Broken(seen) => ("BROKEN     ", seen),
                Finding::NotOffered(reason) => ("NOT OFFERED", reason),
            };
            let seen = seen.replace('\n', "\n      ");
            writeln!(
                f,
                "  {:6.1} s  {mark}  {}: {seen}",
                at.as_secs_f64(),
                point.as_str()
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_contract_needs_a_good_result_for_every_point() {
        let mut findings = Findings::of("docker");
        for point in Point::ALL {
            assert!(!findings.kept(), "kept without {point:?}");
            findings.add(point, Ok::<_, String>("seen"));
        }
        assert!(findings.kept());
        findings.fail(Point::Ssh, "it refuses connections");
        findings.add(Point::Ssh, Ok::<_, String>("now it works"));
        assert!(
            !findings.kept(),
            "a good result replaced a failure:\n{findings}"
        );
    }
}
