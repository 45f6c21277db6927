//! Chooses the machines that a step acts on: the current leader, or random machines (reproducible with the run's seed).

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use sha2::{Digest, Sha256};

use super::engine::{Engine, Task};
use super::failure::{Failure, Result, broken};
use crate::event::What;
use crate::history::History;
use crate::model::{MachineName, Part, Service, Target};
use crate::probe::{machine, workload};
use crate::scenario::{Action, Procedure, Step, format_duration};

/// The time limit for finding a leader. A lease of the control plane expires after 15 s, and etcd elects a leader within 2 s.
const FIND_LEADER: Duration = Duration::from_secs(30);

/// The machines of a target, if they were named or chosen before.
pub(super) fn known(engine: &Engine, target: &Target) -> Option<Vec<MachineName>> {
    match target {
        Target::Machines(machines) => Some(machines.clone()),
        Target::Chosen(name) => {
            let history = engine.monitor.history();
            let chosen = history.chosen(name.as_deref());
            let names = engine.scenario.topology.machines.keys();
            Some(names.filter(|name| chosen.iter().any(|chosen| chosen == name.as_str())).cloned().collect())
        }
        Target::Part { .. } => None,
    }
}

/// The machines that a target currently selects.
pub(super) async fn machines(task: Task<'_>, step: usize, target: &Target) -> Result<Vec<MachineName>> {
    let engine = task.engine;
    let Target::Part { part, of, name } = target else { return Ok(known(engine, target).unwrap_or_default()) };
    let (part, of) = (*part, of.as_deref().unwrap_or_default());
    let random = format!("at random, seed {}", engine.seed);
    let (machines, why) = match part {
        Part::OneMaster | Part::OneWorker | Part::Minority | Part::Majority => {
            (pick(engine, step, part, None)?, random)
        }
        Part::NextMaster => (vec![next_master(engine, step)?], "it is its turn".to_owned()),
        Part::NotEtcdLeader => {
            let leader = leader(task, part).await?;
            (pick(engine, step, part, Some(&leader))?, format!("{random}; the etcd leader is on {leader}"))
        }
        Part::EtcdLeader | Part::ControllerManagerLeader | Part::SchedulerLeader => {
            (vec![leader(task, part).await?], "it is the leader".to_owned())
        }
        Part::VipHolder => (vec![leader(task, part).await?], "it has the virtual address".to_owned()),
        Part::DnsMaster => {
            // Whatever the distribution, these pods have this label.
            let is_dns = |pod: &Pod| pod.labels().get("k8s-app").is_some_and(|app| app == "kube-dns");
            most_pods(task, part, "the cluster's DNS", is_dns).await?
        }
        Part::WorkerOf => most_pods(task, part, of, |pod| workload(pod).is_some_and(|it| it.1 == of)).await?,
    };
    task.span.progress(format!("chosen: {}", MachineName::list(&machines)));
    let names = machines.iter().map(ToString::to_string).collect();
    engine.recorder.record(What::Choice { step, part, name: name.clone(), machines: names, why });
    Ok(machines)
}

fn candidates(engine: &Engine, part: Part) -> impl Iterator<Item = &MachineName> {
    let topology = &engine.scenario.topology;
    topology.of_role(part.role(topology.roles())).map(|machine| &machine.name)
}

/// The place of a machine in a random order. It is the same in every release of Quorate.
fn rank(seed: u64, step: usize, name: &MachineName) -> impl Ord + use<> {
    Sha256::digest(format!("{seed} {step} {name}"))
}

/// Picks random machines without an active fault. The result depends on the seed and the step, not on earlier choices.
fn pick(engine: &Engine, step: usize, part: Part, except: Option<&MachineName>) -> Result<Vec<MachineName>> {
    let size = part.size(candidates(engine, part).count());
    let healthy = candidates(engine, part).filter(|name| !engine.active.has_fault(name) && Some(*name) != except);
    let mut healthy: Vec<&MachineName> = healthy.collect();
    if healthy.len() < size {
        let healthy = healthy.len();
        return Err(broken(format!(
            "cannot choose `{part}`: too few machines without an active fault ({healthy} of the {size} needed)"
        )));
    }
    healthy.sort_by_cached_key(|name| rank(engine.seed, step, name));
    healthy.truncate(size);
    let names = engine.scenario.topology.machines.keys();
    Ok(names.filter(|name| healthy.contains(name)).cloned().collect())
}

/// The master whose turn it is, or the next one without an active fault.
fn next_master(engine: &Engine, step: usize) -> Result<MachineName> {
    let in_turn = |step: &&Step| {
        let on_next = |on: &Target| matches!(on, Target::Part { part: Part::NextMaster, .. });
        step.fault().is_some_and(|fault| on_next(&fault.on))
            || matches!(&step.action, Action::Run(Procedure { on: Some(on), .. }) if on_next(on))
    };
    let turn = engine.scenario.steps[..step].iter().filter(in_turn).count();
    let masters: Vec<&MachineName> = candidates(engine, Part::NextMaster).collect();
    let mut from_turn = masters.iter().cycle().skip(turn).take(masters.len());
    let next = from_turn.find(|master| !engine.active.has_fault(master));
    next.map(|master| (*master).clone())
        .ok_or_else(|| broken("cannot choose `next-master`: every master has an active fault"))
}

/// Waits until the current leader is known.
async fn leader(Task { engine, observers, span }: Task<'_>, part: Part) -> Result<MachineName> {
    let since = engine.recorder.now();
    observers.refresh();
    let find = |history: &History| match part {
        Part::ControllerManagerLeader => component_leader(Service::KubeControllerManager, history, since),
        Part::SchedulerLeader => component_leader(Service::KubeScheduler, history, since),
        Part::VipHolder => {
            let holder = history.addressed().find(|(_, held)| held.at >= since && ***held);
            holder.map(|(machine, _)| machine.to_owned())
        }
        _ => etcd_leader(history, since),
    };
    span.progress(format!("looking for `{part}`"));
    let found = tokio::time::timeout(FIND_LEADER, engine.monitor.find(find));
    let found = engine.cancel.run_until_cancelled(found).await.ok_or(Failure::Interrupted)?;
    let limit = format_duration(FIND_LEADER);
    let name = found.map_err(|_| broken(format!("cannot choose `{part}`: there was none for {limit}")))?;
    let known = engine.machine(&name).cloned();
    known.ok_or_else(|| broken(format!("the chosen machine {name} is not in the topology")))
}

/// The machine with the most pods of something, and how many it runs.
async fn most_pods(
    Task { engine, observers, .. }: Task<'_>,
    part: Part,
    of: &str,
    is_meant: impl Fn(&Pod) -> bool,
) -> Result<(Vec<MachineName>, String)> {
    let pods: Api<Pod> = Api::all(observers.balancer().clone());
    let pods = pods.list(&ListParams::default()).await;
    let pods = pods.map_err(|error| broken(format!("cannot choose `{part}`: {error}")))?;
    let runs = |pod: &&Pod| pod.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Running"));
    let pods = pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none() && is_meant(pod)).filter(runs);
    let nodes: Vec<String> = pods.filter_map(|pod| Some(machine(pod.spec.as_ref()?.node_name.as_ref()?))).collect();
    let count = |machine: &MachineName| nodes.iter().filter(|node| *node == machine.as_str()).count();
    let healthy = candidates(engine, part).filter(|name| !engine.active.has_fault(name));
    match healthy.map(|machine| (count(machine), machine)).max_by_key(|(count, _)| *count) {
        Some((count @ 1.., machine)) => {
            Ok((vec![machine.clone()], format!("it runs {count} of {} pods of {of}", nodes.len())))
        }
        _ => {
            let role = part.role(engine.scenario.topology.roles()).plural();
            Err(broken(format!("cannot choose `{part}`: none of the healthy {role} runs a pod of {of}")))
        }
    }
}

fn component_leader(service: Service, history: &History, since: f64) -> Option<String> {
    let listed = history.listed.get(crate::check::names::COMPONENT_LEASES)?.at?;
    (listed >= since).then(|| history.leaders.get(service.as_str()).cloned())?
}

/// The machine of the member that more than half of all members follow.
fn etcd_leader(history: &History, since: f64) -> Option<String> {
    let mut followers: BTreeMap<&str, usize> = BTreeMap::new();
    let members = history.etcd.values().filter(|member| member.at >= since);
    for leader in members.filter_map(|member| member.leader.as_deref()) {
        *followers.entry(leader).or_default() += 1;
    }
    let (leader, _) = followers.into_iter().find(|(_, count)| *count > history.etcd.len() / 2)?;
    let (machine, _) = history.etcd.iter().find(|(_, member)| member.member.as_deref() == Some(leader))?;
    Some(machine.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise, nobody could repeat the runs of an earlier release.
    #[test]
    fn a_seed_always_chooses_the_same_machines() {
        let first = |seed, step| {
            let names = ["master1", "master2", "master3"].map(|name| MachineName(name.to_owned()));
            names.into_iter().min_by_key(|name| rank(seed, step, name)).unwrap().to_string()
        };
        assert_eq!([first(1, 0), first(2, 0), first(3, 0), first(1, 1)], ["master2", "master3", "master1", "master2"]);
    }
}
