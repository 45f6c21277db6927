//! Checks before a run that the machines support each step, and warns about faults that are milder
//! on these machines than on real hardware.

use quorate_engine::plan::planner::Planner;
use quorate_engine::scenario::{Scenario, Step};
use quorate_model::problem::{Error, Problem};
use quorate_model::{Direction, FaultAction, MachineName, Service};
use quorate_providers::machine::existing::ExistingMachines;
use quorate_providers::machine::providers;
use quorate_remote::capability::Capability;
use quorate_remote::power::Power;
use quorate_steps::check::Check;
use quorate_steps::fault::{self, Fault};
use quorate_syntax::Problems;
use tokio_util::sync::CancellationToken;

use crate::attach::{Needs, lacks};

const SSH: u16 = 22;
/// The `attach/lacks.sh` requirement that containers do not meet.
const DEDICATED_KERNEL: &str = "own-kernel";

type Result<T> = std::result::Result<T, Error>;

/// A fault step and its requirements.
struct FaultStepRequirements<'a> {
    step: &'a Step,
    verb: &'a FaultAction,
    /// The machines that the step may target.
    machines: Vec<MachineName>,
    /// The `attach/lacks.sh` requirements to check on an existing cluster.
    needed: Vec<&'static str>,
}

/// Returns an error for each unsupported step, and a warning for each fault that is milder than on
/// real hardware.
///
/// `provider` is `None` for an existing cluster, whose machines are then inspected over ssh without
/// being modified.
pub async fn unsupported(
    scenario: &Scenario,
    provider: Option<&str>,
    cancel: &CancellationToken,
) -> Result<Problems> {
    let provider = provider.map(providers::by_name).transpose()?;
    let provider = provider.as_deref();
    let existing = scenario
        .cluster
        .attachment()
        .map(|attachment| ExistingMachines::new(attachment, scenario.cluster.network))
        .transpose()?;
    let mut problems = Problems::default();
    let mut reported = Vec::new();
    let mut planner = Planner::new(&scenario.cluster);
    let mut fault_steps = Vec::new();
    for step in &scenario.steps {
        let machines = planner.machines(step);
        let Some(Fault { verb, .. }) = step.fault() else {
            continue;
        };
        let spec = fault::spec(verb);
        let mut needed = spec.programs.to_vec();
        let optional = spec
            .acts_on
            .filter(|service| service.is_balancer() || *service == Service::Containerd);
        needed.extend(optional.map(Service::as_str));
        needed.extend(spec.milder_in_containers.map(|_| DEDICATED_KERNEL));
        let (platform, lacks) = match (&existing, provider, spec.requires) {
            (_, _, None) | (None, None, _) => ("", None),
            (None, Some(provider), Some(capability)) => {
                (provider.name(), provider.lacks(capability).await)
            }
            // Whether etcd has a dedicated disk can be checked only on the machine.
            (Some(_), _, Some(Capability::SeparateDisk)) => {
                needed.push("etcd-disk");
                ("", None)
            }
            (Some(_), _, Some(Capability::Volumes)) => (
                "this cluster",
                Some(Problem::new(
                    "a volume may be shared, or may move to another node while the fault is active",
                    "run this scenario on a cluster that Quorate builds",
                )),
            ),
            (Some(existing), _, Some(capability)) => {
                // Without external power control, a machine must be able to reboot itself.
                if capability == Capability::Restart
                    && existing.lacks(&machines, Capability::Power).await.is_some()
                {
                    needed.push("restart");
                }
                ("this cluster", existing.lacks(&machines, capability).await)
            }
        };
        // Report each reason once. For example, `start` has the same requirements as `kill`.
        if let Some(Problem { what: reason, fix }) = lacks
            && !reported.contains(&reason)
        {
            problems
                .error(
                    &step.place,
                    format!("{platform} cannot `{}`: {reason}", verb.name),
                )
                .fix(fix);
            reported.push(reason);
        }
        if existing.is_some()
            && let Some((ports, Direction::Both | Direction::In)) = verb.blocked_ports()
            && ports.contains(&SSH)
        {
            let problem = format!("blocking port {SSH} would cut off Quorate's ssh connection");
            problems
                .error(&step.place, problem)
                .fix("block other ports");
        }
        fault_steps.push(FaultStepRequirements {
            step,
            verb,
            machines,
            needed,
        });
    }
    if !problems.is_empty() {
        return Ok(problems);
    }
    if existing.is_some() {
        return missing(scenario, &fault_steps, cancel).await;
    }
    for FaultStepRequirements { step, verb, .. } in fault_steps {
        if let Some(provider) = provider
            && let Some((capability, difference)) = fault::spec(verb).milder_without
            && let Some(Problem { what, fix }) = provider.lacks(capability).await
        {
            let warning = format!("`{}` {difference}: {what}", verb.name);
            problems.warning(&step.place, warning).fix(fix);
        }
    }
    Ok(problems)
}

/// Checks that an existing cluster has the programs, disks and workloads that the steps require.
async fn missing(
    scenario: &Scenario,
    fault_steps: &[FaultStepRequirements<'_>],
    cancel: &CancellationToken,
) -> Result<Problems> {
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
    let lacks = lacks(&scenario.cluster, needs, cancel).await?;
    let mut problems = Problems::default();
    for FaultStepRequirements {
        step,
        verb,
        machines,
        needed,
    } in fault_steps
    {
        let name = &verb.name;
        let (kernels, others): (Vec<_>, Vec<_>) = lacks
            .machines
            .iter()
            .filter(|((on, need), _)| machines.contains(on) && needed.contains(&need.as_str()))
            .partition(|((_, need), _)| need == DEDICATED_KERNEL);
        if let Some(((on, _), reason)) = others.first() {
            let problem = format!("this cluster cannot `{name}`: on {on}, {reason}");
            problems
                .error(&step.place, problem)
                .fix("reconfigure the machine, or remove the step");
        } else if let Some(difference) = fault::spec(verb)
            .milder_in_containers
            .filter(|_| !kernels.is_empty())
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
        if lacks.workloads.contains(&(kind, name.clone())) {
            let problem = format!("this cluster has no {kind} `{name}`");
            problems
                .error(&step.place, problem)
                .fix("use the name of an existing workload, or remove the check");
        }
    }
    Ok(problems)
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
