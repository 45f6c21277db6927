//! Finds the steps that the machines do not support, or make milder than they are in reality.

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
/// The need in `attach/lacks.sh` that containers lack.
const DEDICATED_KERNEL: &str = "own-kernel";

type Result<T> = std::result::Result<T, Error>;

/// A step with a fault, and what it needs.
struct FaultStepRequirements<'a> {
    step: &'a Step,
    verb: &'a FaultAction,
    /// The machines that it may act on.
    machines: Vec<MachineName>,
    /// What they must have if somebody else built them.
    needed: Vec<&'static str>,
}

/// The steps that the machines do not support, with the reason and a fix. `provider` names the creator of the
/// machines, unless somebody else built the cluster. In that case, this logs in to the machines,
/// but changes nothing. Steps that work, but are milder than in reality, get a warning.
pub async fn unsupported(
    scenario: &Scenario,
    provider: Option<&str>,
    cancel: &CancellationToken,
) -> Result<Problems> {
    let provider = provider.map(providers::by_name).transpose()?;
    let provider = provider.as_deref();
    let attached = scenario
        .cluster
        .attachment()
        .map(|attachment| ExistingMachines::new(attachment, scenario.cluster.network))
        .transpose()?;
    let mut problems = Problems::default();
    let mut reported = Vec::new();
    let mut walk = Planner::new(&scenario.cluster);
    let mut uses = Vec::new();
    for step in &scenario.steps {
        let machines = walk.machines(step);
        let Some(Fault { verb, .. }) = step.fault() else {
            continue;
        };
        let spec = fault::spec(verb);
        let mut needed = spec.programs.to_vec();
        let optional = spec
            .acts_on
            .filter(|it| it.is_balancer() || *it == Service::Containerd);
        needed.extend(optional.map(Service::as_str));
        needed.extend(spec.milder_in_containers.map(|_| DEDICATED_KERNEL));
        let (who, lacks) = match (&attached, provider, spec.requires) {
            (_, _, None) | (None, None, _) => ("", None),
            (None, Some(provider), Some(capability)) => {
                (provider.name(), provider.lacks(capability).await)
            }
            // Only the machines know whether etcd has a disk of its own.
            (Some(_), _, Some(Capability::SeparateDisk)) => {
                needed.push("etcd-disk");
                ("", None)
            }
            (Some(_), _, Some(Capability::Volumes)) => (
                "this cluster",
                Some(Problem::new(
                    "a volume may be shared, or move to another node while it has the fault",
                    "run this scenario on a cluster that Quorate builds",
                )),
            ),
            (Some(attached), _, Some(capability)) => {
                // Without power from outside, a machine restarts itself.
                if capability == Capability::Restart
                    && attached.lacks(&machines, Capability::Power).await.is_some()
                {
                    needed.push("restart");
                }
                ("this cluster", attached.lacks(&machines, capability).await)
            }
        };
        // `start` lacks the same as `kill`.
        if let Some(Problem { what: reason, fix }) = lacks
            && !reported.contains(&reason)
        {
            problems
                .error(
                    &step.place,
                    format!("{who} cannot `{}`: {reason}", verb.name),
                )
                .fix(fix);
            reported.push(reason);
        }
        if attached.is_some()
            && let Some((ports, Direction::Both | Direction::In)) = verb.blocked_ports()
            && ports.contains(&SSH)
        {
            let problem = format!("this would cut off Quorate, which logs in through port {SSH}");
            problems
                .error(&step.place, problem)
                .fix("block other ports");
        }
        uses.push(FaultStepRequirements {
            step,
            verb,
            machines,
            needed,
        });
    }
    if !problems.is_empty() {
        return Ok(problems);
    }
    if attached.is_some() {
        return missing(scenario, &uses, cancel).await;
    }
    for FaultStepRequirements { step, verb, .. } in uses {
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

/// Looks for what steps need in a cluster that somebody else built: programs, disks and workloads.
async fn missing(
    scenario: &Scenario,
    uses: &[FaultStepRequirements<'_>],
    cancel: &CancellationToken,
) -> Result<Problems> {
    // A Rust test may create its workloads itself. So may the workload of the scenario. The run
    // then checks the names at its end.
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
    } in uses.iter().filter(|it| !it.needed.is_empty())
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
    } in uses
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
                .fix("change the machine, or remove the step");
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
                .fix("name a workload that it has, or remove the check");
        }
    }
    Ok(problems)
}

/// The kinds and names of the workloads that checks name, each with its step.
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
