//! Verifies the `power` commands of a cluster file against the machines' own signs of life.
//!
//! The commands may act on the wrong machine, hang, or report a state that is not true.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use futures::future::{join, join_all, join3};
use jiff::Timestamp;
use quorate_model::problem::Problem;
use quorate_model::text::format_duration;
use quorate_model::{MachineName, State};
use quorate_remote::knock::Knock;
use quorate_remote::power::PowerReport;
use tokio::time::{Instant, sleep};

use super::api::POLL_INTERVAL;
use super::definition::Confirmation;
use super::error::{FaultError, Result};
use super::sign::{self, Renewals, Sign};
use super::tools::FaultTools;

/// How long a machine may keep answering after its switch has reported it as off.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(15);
/// How long the other nodes may take to renew their Leases after they lost an API server.
const LEASES_TIMEOUT: Duration = Duration::from_secs(180);
/// A node is off once every other node has renewed its Lease this often, and it has not.
const RENEWALS: usize = 3;
/// How long a machine may take to boot. Servers test their hardware for minutes.
const BOOT_TIMEOUT: Duration = Duration::from_secs(300);
/// How long an `off` command that a killed run had already sent may take to act.
const LATE_EFFECT: Duration = Duration::from_secs(15);
/// The time between two `on` commands for the same machine.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// How often `on` may fail for a machine that is off.
const MAX_FAILURES: usize = 3;

/// Returns true if the user's commands control the machine's power.
pub(super) fn has_commands(tools: &FaultTools<'_>, machine: &MachineName) -> bool {
    tools.fleet.cluster().power_commands(machine).is_some()
}

/// What Quorate saw before a power cut, and compares with what it sees afterward.
pub(super) struct Witness<'a> {
    tools: &'a FaultTools<'a>,
    machine: &'a MachineName,
    sign: Sign,
    /// The other machines that accepted connections.
    bystanders: Vec<&'a MachineName>,
    /// The other machines that were on, and that wrong commands could therefore switch off.
    exposed: Vec<MachineName>,
}

/// The machines that a power cut has silenced.
enum Silenced {
    Target,
    Nobody,
    Others(Vec<MachineName>),
}

impl<'a> Witness<'a> {
    /// Fails if the machine gives no sign of life, because its silence would then prove nothing.
    pub(super) async fn before_cut(
        tools: &'a FaultTools<'a>,
        machine: &'a MachineName,
    ) -> Result<Self> {
        let others = answering(tools, untouched(tools, machine), Knock::Open);
        let mut switched = untouched(tools, machine);
        switched.retain(|other| has_commands(tools, other));
        let mut exposed = Vec::from_iter(switched.into_iter().cloned());
        let all = join3(
            sign::of(tools, machine),
            others,
            reported_off(tools, &exposed),
        );
        let (sign, bystanders, off) = tools.unless_cancelled(all).await?;
        exposed.retain(|other| bystanders.contains(&other) || !off.contains(other));
        let sign = sign.ok_or_else(|| {
            error(
                format!(
                    "cannot verify that the `power` commands act on {machine}, because it gives \
                     no sign of life: it accepts no connection from this host, and renews no Lease"
                ),
                "correct its `ip` in the cluster file, or let this host connect to it",
            )
        })?;
        Ok(Self {
            tools,
            machine,
            sign,
            bystanders,
            exposed,
        })
    }

    /// Call this just before the cut. Until [`Self::confirm_off`] knows better, a cleanup also
    /// powers on the other machines that the commands may have hit.
    pub(super) fn expect_cut(&self) -> Result<()> {
        self.tools
            .active
            .set_collateral(self.machine, &self.exposed)
    }

    /// Fails unless the machine, and no other, has gone silent. `report` is what its switch says.
    pub(super) async fn confirm_off(&self, report: &PowerReport) -> Result<()> {
        let silenced = self.tools.unless_cancelled(self.observe()).await??;
        let machine = self.machine;
        let silenced = self.settle(silenced).await?;
        let proof = &report.proof;
        Err(match (silenced, report.state) {
            (Silenced::Target, State::Stopped) => return Ok(()),
            (Silenced::Target, _) => error(
                format!("{machine} has gone silent, but its `state` command prints `{proof}`"),
                "correct the `state` command in the cluster file",
            ),
            (Silenced::Nobody, State::Stopped) => error(
                format!(
                    "{machine} is still running, although its `state` command prints `{proof}`"
                ),
                format!("check that the `power` commands and `id` refer to {machine}"),
            ),
            (Silenced::Nobody, _) => error(
                format!("the `power` commands did not turn {machine} off: {proof}"),
                format!("check that the `power` commands and `id` refer to {machine}"),
            ),
            (Silenced::Others(others), _) => {
                // This error explains their state better than the watchdog could.
                self.tools.active.touch(others.iter(), true);
                let others = others.join(", ");
                error(
                    format!("{others} went silent when Quorate turned {machine} off"),
                    format!("check that the `power` commands and `id` refer only to {machine}"),
                )
            }
        })
    }

    /// Records which other machines the cut has hit. Some can be seen only through their switches.
    async fn settle(&self, silenced: Silenced) -> Result<Silenced> {
        let mut hit = match silenced {
            // The commands have acted on something that Quorate cannot see.
            Silenced::Nobody => return Ok(silenced),
            Silenced::Target => Vec::new(),
            Silenced::Others(others) => others,
        };
        let mut rest = self.exposed.clone();
        rest.retain(|other| !hit.contains(other) && !self.tools.active.switched_off(other));
        hit.extend(
            self.tools
                .unless_cancelled(reported_off(self.tools, &rest))
                .await?,
        );
        self.tools.active.set_collateral(self.machine, &hit)?;
        Ok(if hit.is_empty() {
            Silenced::Target
        } else {
            Silenced::Others(hit)
        })
    }

    async fn observe(&self) -> Result<Silenced> {
        let deadline = Instant::now() + self.tools.fleet.timeout(SILENCE_TIMEOUT);
        loop {
            let (is_silent, lost) = join(self.is_silent(), self.lost_bystanders()).await;
            if !lost.is_empty() {
                return Ok(Silenced::Others(lost));
            }
            if self.sign == Sign::Lease {
                return self.watch_leases().await;
            }
            if is_silent {
                return Ok(Silenced::Target);
            }
            if Instant::now() > deadline {
                return Ok(Silenced::Nobody);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn is_silent(&self) -> bool {
        let Self { tools, machine, .. } = *self;
        let is_closed = async || tools.fleet.knock(machine).await != Knock::Open;
        match self.sign {
            Sign::Port => is_closed().await && is_closed().await,
            Sign::Login => sign::over_ssh(tools, machine, "true").await.is_none(),
            Sign::Lease => false,
        }
    }

    /// Returns the bystanders that leave two attempts in a row unanswered. A refusal does not
    /// count, because the fault may well have crashed one of their servers.
    async fn lost_bystanders(&self) -> Vec<MachineName> {
        let mut lost = self.bystanders.clone();
        for _ in 0..2 {
            lost = answering(self.tools, lost, Knock::Silent).await;
        }
        lost.into_iter().cloned().collect()
    }

    /// Waits until the other nodes have renewed their Leases several times. That proves that the
    /// API accepts renewals, and that the switch has hit none of them.
    async fn watch_leases(&self) -> Result<Silenced> {
        let Self { tools, machine, .. } = *self;
        let nodes = tools.fleet.cluster().nodes().map(|node| &node.name);
        let faults = tools.active.faults();
        let others = Vec::from_iter(nodes.filter(|node| {
            *node != machine && faults.on(node).next().is_none() && !tools.active.switched_off(node)
        }));
        let limit = tools.fleet.timeout(LEASES_TIMEOUT);
        let deadline = Instant::now() + limit;
        let mut counts = RenewalCounts::default();
        let mut late = others.clone();
        while Instant::now() < deadline {
            // A renewal may still be on its way from before the cut.
            sleep(2 * POLL_INTERVAL).await;
            if let Some(renewals) = sign::renewals(tools).await {
                counts.add(renewals);
            }
            if counts.of(machine) > 0 {
                return Ok(Silenced::Nobody);
            }
            late.retain(|node| counts.of(node) < RENEWALS);
            if late.is_empty() && !others.is_empty() {
                return Ok(Silenced::Target);
            }
        }
        let limit = format_duration(limit);
        let silent = if late.len() == others.len() {
            "no other node has renewed its Lease".to_owned()
        } else {
            let late = Vec::from_iter(late.into_iter().cloned());
            format!("{} also renewed no Lease", late.join(", "))
        };
        Err(error(
            format!(
                "cannot confirm that the `power` commands turned {machine} off: {silent} for {limit}"
            ),
            "let this host connect to port 10250 of the nodes, which also works while the API is down",
        ))
    }
}

/// Counts how often each node renews its Lease after the first reading.
#[derive(Default)]
struct RenewalCounts(BTreeMap<MachineName, (Timestamp, usize)>);

impl RenewalCounts {
    fn add(&mut self, renewals: Renewals) {
        for (node, renewed) in renewals {
            let (last, count) = self.0.entry(node).or_insert((renewed, 0));
            *count += usize::from(renewed != *last);
            *last = renewed;
        }
    }

    fn of(&self, node: &MachineName) -> usize {
        self.0.get(node).map_or(0, |(_, count)| *count)
    }
}

/// Returns the other machines that no step has stopped or is acting on.
fn untouched<'a>(tools: &FaultTools<'a>, machine: &MachineName) -> Vec<&'a MachineName> {
    let names = tools.fleet.cluster().machines.keys();
    let is_running =
        |name: &&MachineName| !tools.active.switched_off(name) && !tools.active.is_down(name);
    names
        .filter(|name| *name != machine)
        .filter(is_running)
        .collect()
}

/// Returns those of `machines` that give this `answer`.
async fn answering<'a>(
    tools: &FaultTools<'_>,
    machines: Vec<&'a MachineName>,
    answer: Knock,
) -> Vec<&'a MachineName> {
    let each = machines
        .into_iter()
        .map(async |machine| (tools.fleet.knock(machine).await == answer).then_some(machine));
    join_all(each).await.into_iter().flatten().collect()
}

/// Powers a machine on, and waits until it shows that it has booted.
pub(super) async fn start(tools: &FaultTools<'_>, machine: &MachineName) -> Result<()> {
    let fleet = tools.fleet;
    if fleet.cluster().has_ssh(machine) {
        return Ok(fleet.start(machine, tools.cancel).await?);
    }
    // A refusal is a sign of life too, unless a firewall also sent it while the machine was off.
    let while_off = fleet.knock(machine).await;
    fleet.start(machine, tools.cancel).await?;
    let by_port = async {
        loop {
            let answer = fleet.knock(machine).await;
            if answer == Knock::Open || answer > while_off {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    let by_lease = async {
        let mut counts = RenewalCounts::default();
        while counts.of(machine) == 0 {
            counts.add(sign::renewals(tools).await.unwrap_or_default());
            sleep(POLL_INTERVAL).await;
        }
    };
    let booted = async {
        tokio::select! {
            () = by_port => Ok(()),
            () = by_lease => Ok(()),
            () = sleep(fleet.timeout(BOOT_TIMEOUT)) => Err(has_not_booted(tools, machine)),
        }
    };
    tools.unless_cancelled(booted).await?
}

/// Reverts a power cut during a cleanup. Also powers on the other machines that the cut has hit, or
/// may have hit if it was never confirmed.
pub(super) async fn recover(tools: &FaultTools<'_>, machine: &MachineName) -> Result<Confirmation> {
    let begun = Timestamp::now();
    let fleet = tools.fleet;
    let mut others = tools.active.collateral(machine);
    others.retain(|other| !tools.active.is_down(other) && has_commands(tools, other));
    let others = join_all(others.iter().map(|other| revive_bystander(tools, other)));
    let (was_off, others) = tools
        .unless_cancelled(join(revive(tools, machine), others))
        .await?;
    let others: Vec<_> = others.into_iter().collect::<Result<_>>()?;
    let others = Vec::from_iter(others.into_iter().flatten());
    let was_off = was_off?;
    let report = fleet.state(machine, tools.cancel).await.ok();
    let report = report.filter(|report| report.state == State::Running);
    let report = report.unwrap_or(PowerReport::new(State::Running, "the machine answers"));
    let mut proof = report.proof.clone();
    fleet.record_state(machine, report);
    if !others.is_empty() {
        proof += &format!("; also powered on {}", others.join(", "));
    } else if !was_off {
        return Err(FaultError::Gone(format!("{machine} was already running")));
    }
    Ok(Confirmation { begun, proof })
}

/// Runs `on` until the machine shows that it is running. Returns false if it was running anyway.
async fn revive(tools: &FaultTools<'_>, machine: &MachineName) -> Result<bool> {
    let fleet = tools.fleet;
    let started = Instant::now();
    let mut last_attempt: Option<Instant> = None;
    let mut has_succeeded = false;
    let mut failures = 0;
    while started.elapsed() < fleet.timeout(BOOT_TIMEOUT) {
        let is_off = reports_off(tools, machine).await;
        let was_off = last_attempt.is_some();
        // Do not keep a machine that is off waiting for a sign that cannot come.
        if (was_off || !is_off) && stays_up(tools, machine).await {
            if was_off {
                return Ok(true);
            }
            if started.elapsed() > LATE_EFFECT {
                // `off` may have hit a machine outside the cluster, which Quorate cannot see.
                _ = fleet.force_start(machine, tools.cancel).await;
                sign::over_ssh(tools, machine, "true").await;
                return Ok(false);
            }
        } else if (is_off || !has_succeeded)
            && last_attempt.is_none_or(|at| at.elapsed() > RETRY_INTERVAL)
        {
            last_attempt = Some(Instant::now());
            // Many tools refuse to start a machine that is still booting or shutting down.
            match fleet.force_start(machine, tools.cancel).await {
                Ok(()) => has_succeeded = true,
                Err(error) if is_off && failures + 1 == MAX_FAILURES => return Err(error.into()),
                Err(_) => failures += usize::from(is_off),
            }
        }
        sleep(POLL_INTERVAL).await;
    }
    Err(has_not_booted(tools, machine))
}

/// Powers on a machine that no step has turned off, unless it shows that it is running. Returns its
/// name in that case. Does not wait for a sign of life, which the machine may lack for other reasons.
async fn revive_bystander(
    tools: &FaultTools<'_>,
    machine: &MachineName,
) -> Result<Option<MachineName>> {
    let is_off = reports_off(tools, machine).await;
    if !is_off && sign::of(tools, machine).await.is_some() {
        return Ok(None);
    }
    tools.active.touch([machine].into_iter(), true);
    match tools.fleet.force_start(machine, tools.cancel).await {
        Ok(()) => Ok(Some(machine.clone())),
        // The commands of the machine that was meant may just have started this one.
        Err(error) if reports_off(tools, machine).await => Err(error.into()),
        Err(_) => Ok(None),
    }
}

/// Returns those of `machines` whose switches report them as off.
async fn reported_off(tools: &FaultTools<'_>, machines: &[MachineName]) -> Vec<MachineName> {
    let each = machines
        .iter()
        .map(async |machine| reports_off(tools, machine).await.then(|| machine.clone()));
    join_all(each).await.into_iter().flatten().collect()
}

async fn reports_off(tools: &FaultTools<'_>, machine: &MachineName) -> bool {
    let report = tools.fleet.state(machine, tools.cancel).await;
    report.is_ok_and(|report| report.state == State::Stopped)
}

/// Returns true if the machine is running. With SSH, it must also not be shutting down.
async fn stays_up(tools: &FaultTools<'_>, machine: &MachineName) -> bool {
    if !tools.fleet.cluster().has_ssh(machine) {
        return sign::of(tools, machine).await.is_some();
    }
    let status = sign::over_ssh(tools, machine, "systemctl is-system-running || true").await;
    status.is_some_and(|status| status.trim() != "stopping")
}

fn has_not_booted(tools: &FaultTools<'_>, machine: &MachineName) -> FaultError {
    let limit = format_duration(tools.fleet.timeout(BOOT_TIMEOUT));
    error(
        format!("{machine} has given no sign of life for {limit} after its `on` command"),
        format!("check that the command starts {machine}, and look at the machine's console"),
    )
}

fn error(problem: impl Display, fix: impl Display) -> FaultError {
    FaultError::Other(Problem::new(problem, fix).into())
}

#[cfg(test)]
mod tests;
