//! Tests the contract tests themselves: they must notice a provider that breaks the contract.
//!
//! [`FaultyProvider`] wraps the provider of containers and gets one thing wrong at a time.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use ipnet::Ipv4Net;
use quorate_model::problem::Problem;
use quorate_model::{Cluster, Machine, State};
use quorate_providers::artifact::ImageFormat;
use quorate_providers::machine::finding::Finding;
use quorate_providers::machine::host::Host;
use quorate_providers::machine::provider::{Provider, Switch};
use quorate_providers::machine::site::MachineSite;
use quorate_providers::machine::vagrant::Vagrant;
use quorate_remote::capability::Capability;
use quorate_remote::error::MachineError;
use quorate_remote::power::{Link, PowerCutBarrier, PowerReport};
use quorate_remote::process::Command;
use tokio_util::sync::CancellationToken;

use super::findings::{Findings, Point};
use super::rig::{Rig, lock, message};
use super::{cable, findings, named, pause, power, removal, start};

/// The provider of containers.
const CONTAINERS: &str = "docker";
/// The delay of a late kill.
const LATE: Duration = Duration::from_secs(4);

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
    /// The lies about running machines. Lies in one group break different points, so one test can
    /// notice all of them.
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

    /// The point that it breaks.
    fn breaks(self) -> Point {
        match self {
            Self::IgnoresPause => Point::PauseFreezes,
            Self::IgnoresResume => Point::ResumeContinues,
            Self::IgnoresCable => Point::CableCuts,
            Self::ReportsCableUp => Point::CableReported,
            Self::LogsInByCable => Point::CableKeepsSsh,
            Self::IgnoresKill | Self::KillsLate => Point::KillAtOnce,
            Self::ClosesConnections => Point::KillIsSilent,
            Self::KeepsUnsyncedFiles => Point::UnsyncedIsLost,
            Self::AnswersWhilePaused => Point::PauseIsSilent,
            Self::KillsCleanly => Point::KillIsAbrupt,
            Self::ReportsRunning => Point::KillReported,
            Self::LosesSyncedFiles => Point::DiskSurvives,
            Self::HidesRestarts => Point::RestartReported,
            Self::RemovesNothing => Point::DestroyLeavesNothing,
            Self::ListsNothing => Point::HalfCreatedFound,
        }
    }

    /// Runs the tests that should notice it.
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

type Lies = Arc<Mutex<Vec<Violation>>>;

/// Runs the contract tests with every lie. Returns how each lie was noticed, or an error if one was
/// not.
pub async fn check_violations(cancel: &CancellationToken) -> Result<String, String> {
    let current: Lies = Arc::default();
    let mut report = Report::default();
    let rig = Rig::create(CONTAINERS, Some(Arc::clone(&current)), cancel).await?;
    let ended = match rig.up().await {
        Ok(()) => test_running_lies(&rig, &current, &mut report).await,
        Err(error) => Err(message(error)),
    };
    rig.remove().await;
    ended?;
    test_half_created_lies(&current, &mut report, cancel).await?;
    report.end()
}

async fn test_running_lies(rig: &Rig, current: &Lies, report: &mut Report) -> Result<(), String> {
    test_lies(rig, current, report).await?;
    *lock(current) = vec![Violation::RemovesNothing];
    let mut findings = Findings::of(rig.real_provider.name());
    Violation::RemovesNothing.check(rig, &mut findings).await;
    report.add(Violation::RemovesNothing, Point::DestroyLeavesNothing, &findings);
    Ok(())
}

async fn test_half_created_lies(
    current: &Lies,
    report: &mut Report,
    cancel: &CancellationToken,
) -> Result<(), String> {
    let rig = Rig::create(CONTAINERS, Some(Arc::clone(current)), cancel).await?;
    let mut findings = Findings::of(CONTAINERS);
    *lock(current) = vec![Violation::ListsNothing, Violation::RemovesNothing];
    removal::check_half_created(&rig, &mut findings).await;
    rig.remove().await;
    report.add(Violation::ListsNothing, Point::HalfCreatedFound, &findings);
    report.add(Violation::RemovesNothing, Point::HalfCreatedRemoved, &findings);
    Ok(())
}

async fn test_lies(rig: &Rig, current: &Lies, report: &mut Report) -> Result<(), String> {
    for violations in Violation::GROUPS {
        *lock(current) = violations.to_vec();
        let reconnect = violations.contains(&Violation::LogsInByCable);
        if reconnect {
            rig.fleet
                .start(rig.subject(), &rig.cancel)
                .await
                .map_err(message)?;
        }
        let mut findings = Findings::of(rig.real_provider.name());
        violations[0].check(rig, &mut findings).await;
        violations.iter()
            .for_each(|lie| report.add(*lie, lie.breaks(), &findings));
        lock(current).clear();
        repair(rig, reconnect)
            .await
            .map_err(|reason| format!("after {violations:?}: {reason}"))?;
    }
    Ok(())
}

/// Repairs the machine after a lie. `reconnect` asks for a new ssh connection.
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
    findings.add(Point::Address, start::address(rig, rig.subject()).await);
    match findings.about(Point::Address) {
        Some(findings::Finding::Holds(_)) => Ok(()),
        other => Err(format!("{other:?}")),
    }
}

/// How the lies were noticed.
#[derive(Debug, Default)]
struct Report {
    lines: Vec<String>,
    missed: bool,
}

impl Report {
    fn add(&mut self, lie: Violation, point: Point, findings: &Findings) {
        let line = match findings.about(point) {
            Some(findings::Finding::Broken(seen)) if !seen.starts_with("not reached") => {
                format!("  {lie:?}: broke \"{}\": {seen}", point.as_str())
            }
            other => {
                self.missed = true;
                format!(
                    "  {lie:?} WAS NOT NOTICED: {}: {other:?}\n{findings}",
                    point.as_str()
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

/// A provider that tells the current lies and is honest otherwise.
#[derive(Debug)]
pub(super) struct FaultyProvider {
    honest: Box<dyn Provider>,
    current: Lies,
}

impl FaultyProvider {
    pub(super) fn new(honest: Box<dyn Provider>, current: Lies) -> Self {
        Self { honest, current }
    }

    fn tells(&self, lie: Violation) -> bool {
        lock(&self.current).contains(&lie)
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
            Switch::Pause => self.tells(Violation::IgnoresPause),
            Switch::Resume => self.tells(Violation::IgnoresResume) || self.tells(Violation::IgnoresPause),
        };
        if is_ignored {
            return Ok(());
        }
        self.honest.switch(id, to).await
    }

    async fn set_link(&self, id: &str, network: Ipv4Net, up: bool) -> Result<(), MachineError> {
        if self.tells(Violation::IgnoresCable) {
            Ok(())
        } else {
            self.honest.set_link(id, network, up).await
        }
    }

    async fn link(&self, id: &str, network: Ipv4Net) -> Result<Link, MachineError> {
        let link = self.honest.link(id, network).await?;
        Ok(if self.tells(Violation::ReportsCableUp) {
            Link { up: true, ..link }
        } else {
            link
        })
    }

    async fn lacks(&self, capability: Capability) -> Option<Problem> {
        self.honest.lacks(capability).await
    }

    async fn state(&self, id: &str) -> Result<PowerReport, MachineError> {
        let observed = self.honest.state(id).await?;
        Ok(if self.tells(Violation::ReportsRunning) {
            PowerReport {
                state: State::Running,
                since: None,
                ..observed
            }
        } else if self.tells(Violation::HidesRestarts) {
            PowerReport {
                proof: format!("container is {}", observed.state),
                ..observed
            }
        } else {
            observed
        })
    }

    fn name(&self) -> &'static str {
        self.honest.name()
    }

    async fn findings(&self, host: &Host, cluster: Option<&Cluster>) -> Vec<Finding> {
        self.honest.findings(host, cluster).await
    }

    async fn storage(&self) -> Option<std::path::PathBuf> {
        self.honest.storage().await
    }

    fn form(&self, own_box: bool) -> ImageFormat {
        self.honest.form(own_box)
    }

    async fn prepare(
        &self,
        site: &MachineSite,
        cancel: &CancellationToken,
    ) -> Result<Option<String>, MachineError> {
        self.honest.prepare(site, cancel).await
    }

    async fn ssh_config(
        &self,
        vagrant: &Vagrant,
        site: &MachineSite,
        machine: &Machine,
    ) -> Result<String, MachineError> {
        let config = self.honest.ssh_config(vagrant, site, machine).await?;
        // OpenSSH uses the first value that it finds for an option.
        let private = if self.tells(Violation::LogsInByCable) {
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
        if self.tells(Violation::LosesSyncedFiles) {
            docker(&["exec", id, "shred", "/var/lib/quorate-contract/kept"]).await?;
        }
        if self.tells(Violation::KillsLate) {
            let honest = named(self.name());
            let id = id.to_owned();
            tokio::spawn(async move {
                tokio::time::sleep(LATE).await;
                honest.cut_power(&id, network, together).await
            });
        } else if self.tells(Violation::KillsCleanly) {
            docker(&["stop", "--time", "30", id]).await?;
        } else if self.tells(Violation::ClosesConnections) || self.tells(Violation::KeepsUnsyncedFiles) {
            docker(&["kill", id]).await?;
        } else if !self.tells(Violation::IgnoresKill) {
            return self.honest.cut_power(id, network, together).await;
        }
        Ok(None)
    }

    async fn set_silent(
        &self,
        id: &str,
        network: Ipv4Net,
        silent: bool,
    ) -> Result<(), MachineError> {
        // A container that stays paused could not be made to answer again.
        if self.tells(Violation::AnswersWhilePaused) || self.tells(Violation::IgnoresResume) {
            return Ok(());
        }
        self.honest.set_silent(id, network, silent).await
    }

    async fn list(&self, prefix: &str) -> Result<Vec<String>, MachineError> {
        if self.tells(Violation::ListsNothing) {
            Ok(Vec::new())
        } else {
            self.honest.list(prefix).await
        }
    }

    async fn remove(&self, prefix: &str) -> Result<(), MachineError> {
        if self.tells(Violation::RemovesNothing) {
            Ok(())
        } else {
            self.honest.remove(prefix).await
        }
    }
}
