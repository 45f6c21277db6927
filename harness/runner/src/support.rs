//! Checks before a run that the machines support each step, and warns about faults that are milder
//! on these machines than on real hardware.

use std::collections::BTreeMap;

use futures::future::LocalBoxFuture;
use futures::future::join_all;
use quorate_attach::{DEDICATED_KERNEL, Needs, unmet_requirements};
use quorate_engine::plan::planner::Planner;
use quorate_engine::scenario::{Scenario, Step};
use quorate_model::problem::{Error, Problem};
use quorate_model::{Cluster, Direction, FaultAction, MachineName, Service, State};
use quorate_providers::machine::existing::ExistingMachines;
use quorate_providers::machine::provider::Provider;
use quorate_providers::machine::providers;
use quorate_remote::capability::Capability;
use quorate_remote::error::cannot;
use quorate_remote::power::Power;
use quorate_steps::check::Check;
use quorate_steps::fault::{self, Fault};
use quorate_syntax::Problems;
use tokio_util::sync::CancellationToken;

use crate::testbed::Testbed;

const SSH: u16 = 22;

type Result<T> = std::result::Result<T, Error>;

/// A fault step and its requirements.
struct FaultStepRequirements<'a> {
    step: &'a Step,
    action: &'a FaultAction,
    /// The machines that the step may target.
    machines: Vec<MachineName>,
    /// The requirements of `quorate_attach` to check on an existing cluster.
    needed: Vec<&'static str>,
}

/// Collects the errors about missing capabilities, and reports each reason once. For example,
/// `start` has the same requirements as `kill`.
#[derive(Default)]
struct CapabilityErrors {
    problems: Problems,
    reasons: Vec<String>,
}

impl CapabilityErrors {
    fn add(&mut self, platform: &str, fault_step: &FaultStepRequirements<'_>, problem: Problem) {
        let Problem {
            message: reason,
            fix,
        } = problem;
        if self.reasons.contains(&reason) {
            return;
        }
        let message = format!("{platform} cannot `{}`: {reason}", fault_step.action.name);
        self.problems
            .error(&fault_step.step.place, message)
            .fix(fix);
        self.reasons.push(reason);
    }
}

/// How well the machines support a scenario.
#[derive(Debug, Default)]
pub struct Support {
    /// An error for each unsupported step, and a warning for each fault that is milder than on real
    /// hardware.
    pub problems: Problems,
    /// Whether the only obstacles are missing programs. Otherwise, the steps do not apply to these
    /// machines.
    pub only_lacks_programs: bool,
}

impl From<Problems> for Support {
    fn from(problems: Problems) -> Self {
        Self {
            problems,
            only_lacks_programs: false,
        }
    }
}

/// Returns true unless a power cut is known to lose the unsynced data of the testbed's machines.
pub(crate) async fn keeps_unsynced_data(testbed: &Testbed) -> bool {
    let cluster = &testbed.scenario.cluster;
    if cluster.disposable {
        return !testbed
            .fleet
            .can(cluster.machines.keys(), Capability::PowerLoss)
            .await;
    }
    let mut needs = Needs::default();
    for name in cluster.machines.keys() {
        if testbed.monitor.history().halted_state(name).is_none() {
            needs
                .machines
                .entry(name.clone())
                .or_default()
                .extend([DEDICATED_KERNEL]);
        }
    }
    let unmet = unmet_requirements(cluster, needs, &testbed.cancel).await;
    !unmet.is_ok_and(|unmet| unmet.machines.is_empty())
}

/// Asks the switch of each machine that has `power` commands for its state. Read-only.
///
/// # Errors
/// Fails if a command fails, hangs or prints no known state.
pub fn power_states(cluster: &Cluster) -> LocalBoxFuture<'_, Result<BTreeMap<MachineName, State>>> {
    Box::pin(async move {
        let Some(attachment) = cluster.attachment() else {
            return Ok(BTreeMap::new());
        };
        let mut switched = Vec::from_iter(cluster.machines.keys());
        switched.retain(|name| cluster.power_commands(name).is_some());
        if switched.is_empty() {
            return Ok(BTreeMap::new());
        }
        let machines = ExistingMachines::new(attachment, cluster)?;
        let each = switched.into_iter().map(async |name| {
            let report = machines.state(name).await;
            let report = report.map_err(cannot(format!("read the state of {name}")))?;
            Ok::<_, Error>((name.clone(), report.state))
        });
        join_all(each).await.into_iter().collect()
    })
}

/// Checks each step against the machines.
///
/// `provider` is `None` for an existing cluster, whose machines are then inspected over ssh without
/// being modified.
pub fn unsupported<'a>(
    scenario: &'a Scenario,
    provider: Option<&'a str>,
    cancel: &'a CancellationToken,
) -> LocalBoxFuture<'a, Result<Support>> {
    Box::pin(async move {
        let provider = provider.map(providers::by_name).transpose()?;
        let provider = provider.as_deref();
        let existing = scenario
            .cluster
            .attachment()
            .map(|attachment| ExistingMachines::new(attachment, &scenario.cluster))
            .transpose()?;
        let fault_steps = fault_requirements(scenario);
        let mut support = match (existing, provider) {
            (Some(existing), _) => check_existing(scenario, &existing, fault_steps, cancel).await?,
            (None, Some(provider)) => check_provider(provider, &fault_steps).await.into(),
            (None, None) => Support::default(),
        };
        // A repeated step has the same problem in every round.
        support.problems.sort();
        Ok(support)
    })
}

/// Returns the requirements of each fault step.
fn fault_requirements(scenario: &Scenario) -> Vec<FaultStepRequirements<'_>> {
    let mut planner = Planner::new(&scenario.cluster);
    let mut fault_steps = Vec::new();
    for step in &scenario.steps {
        let machines = planner.machines(step);
        let Some(Fault { action, .. }) = step.fault() else {
            continue;
        };
        let spec = fault::spec(action);
        let mut needed = spec.required_programs.to_vec();
        // Not every existing cluster runs these services.
        let service = spec
            .target_service
            .filter(|service| service.is_balancer() || *service == Service::Containerd);
        needed.extend(service.map(Service::as_str));
        needed.extend(spec.less_severe_in_containers.map(|_| DEDICATED_KERNEL));
        fault_steps.push(FaultStepRequirements {
            step,
            action,
            machines,
            needed,
        });
    }
    fault_steps
}

/// Checks the fault steps against the provider that will build the cluster.
async fn check_provider(
    provider: &dyn Provider,
    fault_steps: &[FaultStepRequirements<'_>],
) -> Problems {
    let mut errors = CapabilityErrors::default();
    for fault_step in fault_steps {
        if let Some(capability) = fault::spec(fault_step.action).required_capability
            && let Some(problem) = provider.why_unsupported(capability).await
        {
            errors.add(provider.name(), fault_step, problem);
        }
    }
    let mut problems = errors.problems;
    if !problems.is_empty() {
        return problems;
    }
    for FaultStepRequirements { step, action, .. } in fault_steps {
        if let Some((capability, difference)) = fault::spec(action).less_severe_without
            && let Some(Problem { message: what, fix }) = provider.why_unsupported(capability).await
        {
            let warning = format!("`{}` {difference}: {what}", action.name);
            problems.warning(&step.place, warning).fix(fix);
        }
    }
    problems
}

/// Checks the fault steps against an existing cluster: first its cluster file, then its machines.
async fn check_existing(
    scenario: &Scenario,
    existing: &ExistingMachines,
    mut fault_steps: Vec<FaultStepRequirements<'_>>,
    cancel: &CancellationToken,
) -> Result<Support> {
    let mut errors = CapabilityErrors::default();
    for fault_step in &mut fault_steps {
        if let Some(problem) = check_capability(existing, fault_step).await {
            errors.add("this cluster", fault_step, problem);
        }
        if let Some((ports, Direction::Both | Direction::In)) = fault_step.action.blocked_ports()
            && ports.contains(&SSH)
        {
            let problem = format!("blocking port {SSH} would cut off Quorate's ssh connection");
            errors
                .problems
                .error(&fault_step.step.place, problem)
                .fix("block other ports");
        }
    }
    if !errors.problems.is_empty() {
        return Ok(errors.problems.into());
    }
    inspect_cluster(scenario, &fault_steps, cancel).await
}

/// Returns why an existing cluster lacks the capability that a step requires, if it does.
/// Requirements that can be checked only on the machines are added to the step's `needed`.
async fn check_capability(
    existing: &ExistingMachines,
    fault_step: &mut FaultStepRequirements<'_>,
) -> Option<Problem> {
    let capability = fault::spec(fault_step.action).required_capability?;
    match capability {
        Capability::SeparateDisk => {
            fault_step.needed.push("etcd-disk");
            None
        }
        Capability::Volumes => Some(Problem::new(
            "a volume may be shared, or may move to another node while the fault is active",
            "run this scenario on a cluster that Quorate builds",
        )),
        _ => {
            let machines = &fault_step.machines;
            // Without external power control, a machine must be able to reboot itself.
            if capability == Capability::Restart
                && existing
                    .why_unsupported(machines, Capability::Power)
                    .await
                    .is_some()
            {
                fault_step.needed.push("restart");
            }
            existing.why_unsupported(machines, capability).await
        }
    }
}

/// Checks that an existing cluster has the programs, disks and workloads that the steps require.
async fn inspect_cluster(
    scenario: &Scenario,
    fault_steps: &[FaultStepRequirements<'_>],
    cancel: &CancellationToken,
) -> Result<Support> {
    // A Rust test or the scenario's workload may create workloads during the run. In that case,
    // their names are checked at the end of the run instead.
    let workloads = if scenario.planned_steps().is_empty() || !scenario.workload.parts.is_empty() {
        Vec::new()
    } else {
        workloads(scenario)
    };
    let mut needs = Needs::default();
    needs
        .workloads
        .extend(workloads.iter().map(|(_, workload)| workload.clone()));
    for FaultStepRequirements {
        machines, needed, ..
    } in fault_steps.iter().filter(|usage| !usage.needed.is_empty())
    {
        for machine in machines {
            needs
                .machines
                .entry(machine.clone())
                .or_default()
                .extend(needed);
        }
    }
    let unmet = unmet_requirements(&scenario.cluster, needs, cancel).await?;
    let mut applies = unmet.workloads.is_empty();
    let mut problems = Problems::default();
    for FaultStepRequirements {
        step,
        action,
        machines,
        needed,
    } in fault_steps
    {
        let name = &action.name;
        let (kernels, others): (Vec<_>, Vec<_>) = unmet
            .machines
            .iter()
            .filter(|((on, need), _)| machines.contains(on) && needed.contains(&need.as_str()))
            .partition(|((_, need), _)| need == DEDICATED_KERNEL);
        let programs = fault::spec(action).required_programs;
        applies &= others
            .iter()
            .all(|((_, need), _)| programs.contains(&need.as_str()));
        if let Some(((on, _), reason)) = others.first() {
            let problem = format!("this cluster cannot `{name}`: on {on}, {reason}");
            problems
                .error(&step.place, problem)
                .fix("reconfigure the machine, or remove the step");
        } else if let Some(difference) = fault::spec(action).less_severe_in_containers
            && !kernels.is_empty()
        {
            let warning = format!(
                "these machines are containers that Quorate did not build, so `{name}` {difference}"
            );
            problems
                .warning(&step.place, warning)
                .fix("use virtual machines, or let Quorate build the cluster");
        }
    }
    for (step, (kind, name)) in workloads {
        if unmet.workloads.contains(&(kind, name.clone())) {
            let problem = format!("this cluster has no {kind} `{name}`");
            problems
                .error(&step.place, problem)
                .fix("use the name of an existing workload, or remove the check");
        }
    }
    Ok(Support {
        only_lacks_programs: applies && problems.has_errors(),
        problems,
    })
}

/// Returns the kind and name of each workload that a check refers to, with the check's step.
fn workloads(scenario: &Scenario) -> Vec<(&Step, (&'static str, String))> {
    let workload = |check: &Check| {
        check
            .spec()
            .workload
            .map(|(kind, name)| (kind, name.to_owned()))
    };
    scenario
        .checks()
        .filter_map(|(step, check)| Some((step, workload(check)?)))
        .collect()
}
