//! Verifies that the contract tests detect a provider that violates the contract.
//!
//! [`FaultyProvider`] wraps the Docker provider and injects selected [`Violation`]s.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use ipnet::Ipv4Net;
use quorate_model::problem::Problem;
use quorate_model::{Cluster, Machine, State};
use quorate_providers::artifact::ImageFormat;
use quorate_providers::machine::finding::HostCheck;
use quorate_providers::machine::host::Host;
use quorate_providers::machine::provider::{Provider, Switch};
use quorate_providers::machine::site::MachineSite;
use quorate_providers::machine::vagrant::Vagrant;
use quorate_providers::machine::volume::VolumeStore;
use quorate_remote::capability::Capability;
use quorate_remote::error::MachineError;
use quorate_remote::power::{Link, PowerCutBarrier, PowerReport};
use quorate_remote::process::Command;
use tokio_util::sync::CancellationToken;

use super::findings::{Findings, Requirement};
use super::rig::{Rig, lock, message};
use super::{cable, findings, named, pause, power, removal, start};

const DOCKER: &str = "docker";
/// The delay that [`Violation::KillsLate`] adds to a kill.
const KILL_DELAY: Duration = Duration::from_secs(4);

/// One way to break the contract.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Violation {
    IgnoresPause,
    IgnoresResume,
    IgnoresCable,
    ReportsCableUp,
    LogsInByCable,
    IgnoresKill,
    KillsLate,
    KillsCleanly,
    ClosesConnections,
    KeepsUnsyncedFiles,
    AnswersWhilePaused,
    ReportsRunning,
    LosesSyncedFiles,
    HidesRestarts,
    RemovesNothing,
    ListsNothing,
}

impl Violation {
    /// Violations that apply to running machines. Those in the same group break different
    /// requirements, so a single pass can detect all of them.
    const GROUPS: [&[Self]; 10] = [
        &[Self::AnswersWhilePaused],
        &[Self::ClosesConnections, Self::KeepsUnsyncedFiles],
        &[Self::IgnoresPause],
        &[Self::IgnoresResume],
        &[Self::IgnoresCable],
        &[Self::LogsInByCable, Self::ReportsCableUp],
        &[Self::IgnoresKill],
        &[Self::KillsLate],
        &[Self::KillsCleanly, Self::HidesRestarts],
        &[Self::ReportsRunning, Self::LosesSyncedFiles],
    ];

    /// The requirement that this violation breaks.
    fn breaks(self) -> Requirement {
        match self {
            Self::IgnoresPause => Requirement::PauseFreezes,
            Self::IgnoresResume => Requirement::ResumeContinues,
            Self::IgnoresCable => Requirement::CableCuts,
            Self::ReportsCableUp => Requirement::CableReported,
            Self::LogsInByCable => Requirement::CableKeepsSsh,
            Self::IgnoresKill | Self::KillsLate => Requirement::KillIsImmediate,
            Self::ClosesConnections => Requirement::KillIsSilent,
            Self::KeepsUnsyncedFiles => Requirement::UnsyncedIsLost,
            Self::AnswersWhilePaused => Requirement::PauseIsSilent,
            Self::KillsCleanly => Requirement::KillIsAbrupt,
            Self::ReportsRunning => Requirement::KillReported,
            Self::LosesSyncedFiles => Requirement::DiskSurvives,
            Self::HidesRestarts => Requirement::RestartReported,
            Self::RemovesNothing => Requirement::DestroyLeavesNothing,
            Self::ListsNothing => Requirement::HalfCreatedFound,
        }
    }

    /// Runs the part of the contract that should detect this violation.
    async fn check(self, rig: &Rig, findings: &mut Findings) {
        match self {
            Self::IgnoresPause | Self::IgnoresResume | Self::AnswersWhilePaused => {
                pause::check(rig, findings).await;
            }
            Self::IgnoresCable | Self::ReportsCableUp | Self::LogsInByCable => {
                cable::check(rig, findings).await;
            }
            Self::RemovesNothing | Self::ListsNothing => {
                removal::check_destroy(rig, findings).await;
            }
            _ => power::check_kill(rig, findings).await,
        }
    }
}

type ActiveViolations = Arc<Mutex<Vec<Violation>>>;

/// Runs the contract tests against every violation, and returns a report of how each was detected.
/// The report is an `Err` if any violation went undetected.
pub async fn check_violations(cancel: &CancellationToken) -> Result<String, String> {
    let active: ActiveViolations = Arc::default();
    let mut report = Report::default();
    let rig = Rig::create(DOCKER, Some(Arc::clone(&active)), cancel).await?;
    let ended = match rig.up().await {
        Ok(()) => test_running_machines(&rig, &active, &mut report).await,
        Err(error) => Err(message(error)),
    };
    rig.remove().await;
    ended?;
    test_half_created_machines(&active, &mut report, cancel).await?;
    report.end()
}

async fn test_running_machines(
    rig: &Rig,
    active: &ActiveViolations,
    report: &mut Report,
) -> Result<(), String> {
    test_groups(rig, active, report).await?;
    *lock(active) = vec![Violation::RemovesNothing];
    let mut findings = Findings::of(rig.real_provider.name());
    Violation::RemovesNothing.check(rig, &mut findings).await;
    report.add(
        Violation::RemovesNothing,
        Requirement::DestroyLeavesNothing,
        &findings,
    );
    Ok(())
}

async fn test_half_created_machines(
    active: &ActiveViolations,
    report: &mut Report,
    cancel: &CancellationToken,
) -> Result<(), String> {
    let rig = Rig::create(DOCKER, Some(Arc::clone(active)), cancel).await?;
    let mut findings = Findings::of(DOCKER);
    *lock(active) = vec![Violation::ListsNothing, Violation::RemovesNothing];
    removal::check_half_created(&rig, &mut findings).await;
    rig.remove().await;
    report.add(
        Violation::ListsNothing,
        Requirement::HalfCreatedFound,
        &findings,
    );
    report.add(
        Violation::RemovesNothing,
        Requirement::HalfCreatedRemoved,
        &findings,
    );
    Ok(())
}

async fn test_groups(
    rig: &Rig,
    active: &ActiveViolations,
    report: &mut Report,
) -> Result<(), String> {
    for violations in Violation::GROUPS {
        *lock(active) = violations.to_vec();
        let reconnect = violations.contains(&Violation::LogsInByCable);
        if reconnect {
            rig.fleet
                .start(rig.subject(), &rig.cancel)
                .await
                .map_err(message)?;
        }
        let mut findings = Findings::of(rig.real_provider.name());
        violations[0].check(rig, &mut findings).await;
        violations
            .iter()
            .for_each(|violation| report.add(*violation, violation.breaks(), &findings));
        lock(active).clear();
        repair(rig, reconnect)
            .await
            .map_err(|reason| format!("after {violations:?}: {reason}"))?;
    }
    Ok(())
}

/// Restores the subject after a group of violations. `reconnect` forces a new SSH connection.
async fn repair(rig: &Rig, reconnect: bool) -> Result<(), String> {
    let id = rig.id()?;
    let cancel = &rig.cancel;
    if rig.real_provider.state(&id).await.map_err(message)?.state == State::Paused {
        rig.real_provider
            .switch(&id, Switch::Resume)
            .await
            .map_err(message)?;
    }
    if reconnect || rig.run(rig.subject(), &["true"]).await.is_err() {
        rig.fleet
            .start(rig.subject(), cancel)
            .await
            .map_err(message)?;
    }
    rig.real_provider
        .set_link(&id, rig.site.network, true)
        .await
        .map_err(message)?;
    let mut findings = Findings::of(rig.real_provider.name());
    findings.add(
        Requirement::Address,
        start::address(rig, rig.subject()).await,
    );
    match findings.get(Requirement::Address) {
        Some(findings::Finding::Holds(_)) => Ok(()),
        other => Err(format!("{other:?}")),
    }
}

/// A record of how each violation was detected.
#[derive(Debug, Default)]
struct Report {
    lines: Vec<String>,
    missed: bool,
}

impl Report {
    fn add(&mut self, violation: Violation, requirement: Requirement, findings: &Findings) {
        let line = match findings.get(requirement) {
            Some(findings::Finding::Violated(observed)) if !observed.starts_with("not reached") => {
                format!(
                    "  {violation:?}: broke \"{}\": {observed}",
                    requirement.as_str()
                )
            }
            other => {
                self.missed = true;
                format!(
                    "  {violation:?} WAS NOT DETECTED: {}: {other:?}\n{findings}",
                    requirement.as_str()
                )
            }
        };
        self.lines.push(line);
    }

    fn end(self) -> Result<String, String> {
        let report = self.lines.join("\n");
        if self.missed { Err(report) } else { Ok(report) }
    }
}

/// A provider that delegates to a real one, except for the currently active violations.
#[derive(Debug)]
pub(super) struct FaultyProvider {
    inner: Box<dyn Provider>,
    active: ActiveViolations,
}

impl FaultyProvider {
    pub(super) fn new(inner: Box<dyn Provider>, active: ActiveViolations) -> Self {
        Self { inner, active }
    }

    fn has(&self, violation: Violation) -> bool {
        lock(&self.active).contains(&violation)
    }
}

async fn docker(args: &[&str]) -> Result<(), MachineError> {
    Command::new("docker")
        .args(args)
        .run_async(&CancellationToken::new())
        .await?;
    Ok(())
}

#[async_trait]
impl Provider for FaultyProvider {
    async fn switch(&self, id: &str, to: Switch) -> Result<(), MachineError> {
        let is_ignored = match to {
            Switch::On | Switch::Off => false,
            Switch::Pause => self.has(Violation::IgnoresPause),
            Switch::Resume => {
                self.has(Violation::IgnoresResume) || self.has(Violation::IgnoresPause)
            }
        };
        if is_ignored {
            return Ok(());
        }
        self.inner.switch(id, to).await
    }

    async fn set_link(&self, id: &str, network: Ipv4Net, up: bool) -> Result<(), MachineError> {
        if self.has(Violation::IgnoresCable) {
            Ok(())
        } else {
            self.inner.set_link(id, network, up).await
        }
    }

    async fn link(&self, id: &str, network: Ipv4Net) -> Result<Link, MachineError> {
        let link = self.inner.link(id, network).await?;
        Ok(if self.has(Violation::ReportsCableUp) {
            Link { up: true, ..link }
        } else {
            link
        })
    }

    async fn why_unsupported(&self, capability: Capability) -> Option<Problem> {
        self.inner.why_unsupported(capability).await
    }

    async fn state(&self, id: &str) -> Result<PowerReport, MachineError> {
        let observed = self.inner.state(id).await?;
        Ok(if self.has(Violation::ReportsRunning) {
            PowerReport {
                state: State::Running,
                ..observed
            }
        } else if self.has(Violation::HidesRestarts) {
            PowerReport {
                since: None,
                proof: format!("container is {}", observed.state),
                ..observed
            }
        } else {
            observed
        })
    }

    fn name(&self) -> &'static str {
        self.inner.name()
    }

    async fn findings(&self, host: &Host, cluster: Option<&Cluster>) -> Vec<HostCheck> {
        self.inner.findings(host, cluster).await
    }

    fn volumes(&self) -> &dyn VolumeStore {
        self.inner.volumes()
    }

    async fn storage(&self) -> Option<std::path::PathBuf> {
        self.inner.storage().await
    }

    fn image_format(&self, own_box: bool) -> ImageFormat {
        self.inner.image_format(own_box)
    }

    async fn prepare(
        &self,
        site: &MachineSite,
        cancel: &CancellationToken,
    ) -> Result<Option<String>, MachineError> {
        self.inner.prepare(site, cancel).await
    }

    async fn ssh_config(
        &self,
        vagrant: &Vagrant,
        site: &MachineSite,
        machine: &Machine,
    ) -> Result<String, MachineError> {
        let config = self.inner.ssh_config(vagrant, site, machine).await?;
        // OpenSSH uses the first value that it finds for an option.
        let private = if self.has(Violation::LogsInByCable) {
            format!("HostName {}\n", machine.ip)
        } else {
            String::new()
        };
        Ok(private + &config)
    }

    async fn cut_power(
        &self,
        id: &str,
        network: Ipv4Net,
        together: PowerCutBarrier,
    ) -> Result<Option<String>, MachineError> {
        if self.has(Violation::LosesSyncedFiles) {
            docker(&["exec", id, "shred", "/var/lib/quorate-contract/kept"]).await?;
        }
        if self.has(Violation::KillsLate) {
            let inner = named(self.name());
            let id = id.to_owned();
            tokio::spawn(async move {
                tokio::time::sleep(KILL_DELAY).await;
                inner.cut_power(&id, network, together).await
            });
        } else if self.has(Violation::KillsCleanly) {
            docker(&["stop", "--time", "30", id]).await?;
        } else if self.has(Violation::ClosesConnections) || self.has(Violation::KeepsUnsyncedFiles)
        {
            docker(&["kill", id]).await?;
        } else if !self.has(Violation::IgnoresKill) {
            return self.inner.cut_power(id, network, together).await;
        }
        Ok(None)
    }

    async fn set_silent(
        &self,
        id: &str,
        network: Ipv4Net,
        silent: bool,
    ) -> Result<(), MachineError> {
        // Traffic to a container that stays paused could not be restored afterward.
        if self.has(Violation::AnswersWhilePaused) || self.has(Violation::IgnoresResume) {
            return Ok(());
        }
        self.inner.set_silent(id, network, silent).await
    }

    async fn list(&self, prefix: &str) -> Result<Vec<String>, MachineError> {
        if self.has(Violation::ListsNothing) {
            Ok(Vec::new())
        } else {
            self.inner.list(prefix).await
        }
    }

    async fn remove(&self, prefix: &str) -> Result<(), MachineError> {
        if self.has(Violation::RemovesNothing) {
            Ok(())
        } else {
            self.inner.remove(prefix).await
        }
    }
}
