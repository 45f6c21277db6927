//! The contract's requirements, and a provider's result for each.

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, Instant};

/// A requirement that every provider must meet, listed in reporting order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "`as_str` describes them")]
pub enum Requirement {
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
    HaltClosesConnections,
    HaltKeepsFiles,
    HaltReported,
    KillSparesHost,
    KillIsImmediate,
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

impl Requirement {
    /// Every requirement, in reporting order.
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
        Self::HaltClosesConnections,
        Self::HaltKeepsFiles,
        Self::HaltReported,
        Self::KillSparesHost,
        Self::KillIsImmediate,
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

    /// Describes the requirement.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ComesUp => "machines start, and are reported as running",
            Self::Address => {
                "each machine has its address on the private network, and they reach each other"
            }
            Self::Hostname => "each machine has its hostname",
            Self::Ssh => "commands run as root, with unchanged arguments",
            Self::OtherRunsUnaffected => "removing another run does not affect the machines",
            Self::PauseIsSilent => "a paused machine drops traffic silently",
            Self::PauseFreezes => "a paused machine makes no progress",
            Self::ResumeContinues => "a resumed machine continues where it left off",
            Self::PauseReported => "the provider reports whether a machine is paused",
            Self::ClockSkewed => "a skewed clock keeps its offset",
            Self::ClockRestored => "the clock can be restored",
            Self::ClockChangeReported => "`restore` detects if something else changed the clock",
            Self::CableIsSilent => "an unplugged machine drops traffic silently",
            Self::CableCuts => "an unplugged machine is unreachable on the private network",
            Self::CableKeepsSsh => "an unplugged machine still accepts Quorate's SSH logins",
            Self::CableRestores => "a reconnected machine has the same address",
            Self::CableReported => "the provider reports whether the cable is plugged in",
            Self::HaltKeepsFiles => "a halted machine keeps unsynced files",
            Self::HaltClosesConnections => "a halted machine closes its connections",
            Self::HaltIsClean => "a halted machine stops its services",
            Self::KillSparesHost => "a kill stops only the machine's own file systems",
            Self::HaltReported => "the provider reports a halted machine as stopped",
            Self::KillIsImmediate => "a killed machine is off immediately",
            Self::KillIsSilent => "a killed machine drops traffic silently",
            Self::KillIsAbrupt => "a killed machine does not shut down its services",
            Self::KillReported => "the provider reports a killed machine as stopped",
            Self::UnsyncedIsLost => "unsynced files do not survive a kill",
            Self::DiskSurvives => "synced files survive a kill",
            Self::NewBootId => {
                "a restarted machine has a new boot ID, which kubelet uses to detect reboots"
            }
            Self::RestartReported => "the provider reports a restart",
            Self::IdentityKept => "a restarted machine keeps its address and hostname",
            Self::DestroyLeavesNothing => "destroyed machines leave no resources behind",
            Self::DestroyReported => "the provider reports a destroyed machine as absent",
            Self::HalfCreatedFound => {
                "partially created machines are found after Vagrant was killed"
            }
            Self::HalfCreatedRemoved => {
                "partially created machines are removed after Vagrant was killed"
            }
        }
    }
}

/// The result for one requirement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Finding {
    /// The requirement is met. Contains the observation.
    Holds(String),
    /// The requirement is not met. Contains the observation.
    Violated(String),
    /// The provider does not support the feature. Contains the reason.
    Unsupported(String),
}

/// A provider's results for all requirements.
#[derive(Debug)]
pub struct Findings {
    provider: String,
    started: Instant,
    by_requirement: BTreeMap<Requirement, (Finding, Duration)>,
}

impl Findings {
    pub(super) fn of(provider: &str) -> Self {
        Self {
            provider: provider.to_owned(),
            started: Instant::now(),
            by_requirement: BTreeMap::new(),
        }
    }

    /// Records an observation. A requirement holds only if all of its observations are `Ok`.
    pub(super) fn add(
        &mut self,
        requirement: Requirement,
        observed: Result<impl Into<String>, impl Into<String>>,
    ) {
        self.record(
            requirement,
            match observed {
                Ok(observed) => Finding::Holds(observed.into()),
                Err(observed) => Finding::Violated(observed.into()),
            },
        );
    }

    pub(super) fn fail(&mut self, requirement: Requirement, observed: impl Into<String>) {
        self.record(requirement, Finding::Violated(observed.into()));
    }

    /// Fails each of `requirements` that has no result yet.
    pub(super) fn not_reached(&mut self, requirements: &[Requirement], reason: &str) {
        for requirement in requirements
            .iter()
            .filter(|requirement| !self.by_requirement.contains_key(*requirement))
            .copied()
            .collect::<Vec<_>>()
        {
            self.fail(requirement, format!("not reached: {reason}"));
        }
    }

    pub(super) fn record(&mut self, requirement: Requirement, finding: Finding) {
        let at = self.started.elapsed();
        // Log progress, because the contract takes an hour on an emulated host.
        eprintln!("{at:.0?}: {requirement:?}: {finding:?}");
        // Never overwrite a violation.
        if !matches!(
            self.by_requirement.get(&requirement),
            Some((Finding::Violated(_), _))
        ) {
            self.by_requirement.insert(requirement, (finding, at));
        }
    }

    /// Returns the result for a requirement, if one was recorded.
    pub fn get(&self, requirement: Requirement) -> Option<&Finding> {
        self.by_requirement
            .get(&requirement)
            .map(|(finding, _)| finding)
    }

    /// Whether every requirement has a result, and none is violated.
    pub fn is_satisfied(&self) -> bool {
        let is_satisfied = |requirement: Requirement| {
            matches!(
                self.get(requirement),
                Some(Finding::Holds(_) | Finding::Unsupported(_))
            )
        };
        Requirement::ALL.into_iter().all(is_satisfied)
    }
}

impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "contract results for {}, {:.0} s:",
            self.provider,
            self.started.elapsed().as_secs_f64()
        )?;
        for requirement in Requirement::ALL {
            let Some((finding, at)) = self.by_requirement.get(&requirement) else {
                writeln!(f, "       -    NOT REACHED  {}", requirement.as_str())?;
                continue;
            };
            let (mark, observed) = match finding {
                Finding::Holds(observed) => ("ok         ", observed),
                Finding::Violated(observed) => ("VIOLATED   ", observed),
                Finding::Unsupported(reason) => ("UNSUPPORTED", reason),
            };
            let observed = observed.replace('\n', "\n      ");
            writeln!(
                f,
                "  {:6.1} s  {mark}  {}: {observed}",
                at.as_secs_f64(),
                requirement.as_str()
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contract_requires_every_requirement_to_hold() {
        let mut findings = Findings::of("docker");
        for requirement in Requirement::ALL {
            assert!(
                !findings.is_satisfied(),
                "satisfied without {requirement:?}"
            );
            findings.add(requirement, Ok::<_, String>("seen"));
        }
        assert!(findings.is_satisfied());
        findings.fail(Requirement::Ssh, "it refuses connections");
        findings.add(Requirement::Ssh, Ok::<_, String>("now it works"));
        assert!(
            !findings.is_satisfied(),
            "a later success overwrote a violation:\n{findings}"
        );
    }
}
