//! Chooses the machines that a step acts on: the current leader, or random machines (reproducible
//! with the run's seed).

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::event::EventKind;
use quorate_model::history::{FaultRecord, History, Liveness};
use quorate_model::record::Span;
use quorate_model::slowness::slowness;
use quorate_model::text::format_duration;
use quorate_model::{
    Cluster, Except, FaultAction, MachineName, Moment, Obstacle, Peers, PodSelector, Replicated,
    SelectorArgument, SelectorRule, Service, Subject, SymptomKind, Target, Unknown, qualified_name,
};
use quorate_observers::probe::locate::{NodeOrPod, RunningPod};
use quorate_steps::fault::Fault;
use sha2::{Digest, Sha256};

use crate::Engine;
use crate::failure::{Result, failed, run_error};

/// The time limit for finding a leader. A lease of the control plane expires after 15 s, and etcd
/// elects a leader within 2 s.
const SELECTOR_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause before the next look for pods or for the holder of a Lease.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Whatever the distribution, the pods of the cluster's DNS have this label.
const DNS_LABEL: &str = "k8s-app=kube-dns";

/// The machines of a target, if they were named or chosen before.
pub fn known(target: &Target, cluster: &Cluster, history: &History) -> Option<Vec<MachineName>> {
    match target {
        Target::Machines(machines) => Some(machines.clone()),
        Target::Chosen(name) => {
            let chosen = history.chosen(name.as_deref());
            Some(
                cluster
                    .machines
                    .keys()
                    .filter(|name| chosen.iter().any(|it| it == name.as_str()))
                    .cloned()
                    .collect(),
            )
        }
        Target::Except(except) => Some(rest(except, &known(&except.without, cluster, history)?)),
        Target::Selector { .. } => None,
    }
}

fn rest(except: &Except, without: &[MachineName]) -> Vec<MachineName> {
    let without: Vec<&str> = without.iter().map(MachineName::as_str).collect();
    except.rest(&without).cloned().collect()
}

impl Engine<'_> {
    /// The machines that a target currently selects.
    pub(super) async fn machines(
        &self,
        step: usize,
        target: &Target,
        span: &Span,
    ) -> Result<Vec<MachineName>> {
        self.machines_avoiding(&[], step, target, span).await
    }

    /// The machines that get a partition. Replaces a choice in `from` by the other side.
    pub(super) async fn sides(
        &self,
        step: usize,
        on: &Target,
        from: &mut Peers,
        span: &Span,
    ) -> Result<Vec<MachineName>> {
        let peers = match from {
            Peers::Selector(peers) => peers.clone(),
            Peers::Machines(peers) => return self.machines_avoiding(peers, step, on, span).await,
            _ => return self.machines(step, on, span).await,
        };
        // A random choice is made second, so that it can avoid the other side.
        let own = match matches!(peers, Target::Selector { .. }) && !on.is_random() {
            true => Some(self.select(&[], step, on, span).await?),
            false => None,
        };
        let avoided = own.as_ref().map_or(&[][..], |it| &it.machines);
        let peers = self.machines_avoiding(avoided, step, &peers, span).await?;
        let own = match own {
            Some(own) => own,
            None => self.select(&peers, step, on, span).await?,
        };
        *from = Peers::Machines(peers);
        // `chosen` in later steps means the machines with the fault, so they are recorded last.
        Ok(self.record_selection(step, on, own, span))
    }

    /// Like [`Self::machines`], but a random choice takes the `avoided` machines only if it must.
    async fn machines_avoiding(
        &self,
        avoided: &[MachineName],
        step: usize,
        target: &Target,
        span: &Span,
    ) -> Result<Vec<MachineName>> {
        let selection = self.select(avoided, step, target, span).await?;
        Ok(self.record_selection(step, target, selection, span))
    }

    /// Records the selection of a target that is a new choice, and returns its machines.
    fn record_selection(
        &self,
        step: usize,
        target: &Target,
        Selection { machines, why }: Selection,
        span: &Span,
    ) -> Vec<MachineName> {
        if let Target::Selector { rule, name, .. } = target {
            span.progress(format!("chosen: {}", MachineName::list(&machines)));
            self.recorder.record(EventKind::Selection {
                step,
                rule: *rule,
                name: name.clone(),
                machines: machines.iter().map(ToString::to_string).collect(),
                why,
            });
        }
        machines
    }

    /// Finds the machines of a target without recording them.
    async fn select(
        &self,
        avoided: &[MachineName],
        step: usize,
        target: &Target,
        span: &Span,
    ) -> Result<Selection> {
        let (rule, of) = match target {
            Target::Selector { rule, of, .. } => (*rule, of),
            Target::Except(except) => return others(self, step, except, span).await,
            Target::Machines(_) | Target::Chosen(_) => {
                let known = known(target, &self.scenario.cluster, &self.monitor.history());
                return Ok(Selection::new(
                    known.unwrap_or_default(),
                    target.to_string(),
                ));
            }
        };
        let target = &Target::Selector {
            rule,
            of: of.clone(),
            name: None,
        };
        match of {
            None => by_rule(self, step, rule, avoided, span).await,
            Some(SelectorArgument::Workload(workload)) => {
                search(self, target, span, async || {
                    most_pods(self, rule, workload, &nodes_running(self, workload).await?)
                })
                .await
            }
            Some(SelectorArgument::Pods(selector)) => {
                search(self, target, span, async || {
                    nodes_of(self, selector, &serving_pods(self, selector).await?)
                })
                .await
            }
            Some(SelectorArgument::PodsOfFault(selector)) => {
                search(self, target, span, async || {
                    nodes_of(self, selector, &running_pods(self, selector).await?)
                })
                .await
            }
            Some(SelectorArgument::OnePod(selector)) => {
                search(self, target, span, async || {
                    let mut nodes = nodes_of(self, selector, &serving_pods(self, selector).await?)?;
                    nodes
                        .machines
                        .sort_by_cached_key(|name| rank(self.seed, step, name));
                    nodes.machines.truncate(1);
                    let why = format!("at random, seed {}; {}", self.seed, nodes.why);
                    Ok(Selection::new(nodes.machines, why))
                })
                .await
            }
            Some(SelectorArgument::Command(command)) => {
                search(self, target, span, async || named_by(self, command).await).await
            }
            Some(SelectorArgument::Lease(lease)) => holder_of(self, target, lease, span).await,
            Some(SelectorArgument::Rest(except)) => others(self, step, except, span).await,
        }
    }

    /// Gives the next turn to the master after the one that `next-master` has last chosen.
    pub(super) fn end_turn(&self) {
        let history = self.monitor.history();
        let last = history
            .selections
            .iter()
            .rfind(|it| it.rule == SelectorRule::NextMaster);
        let was_last = |name: &MachineName| last.is_some_and(|it| it.machines == [name.as_str()]);
        let position = candidates(self, SelectorRule::NextMaster).position(was_last);
        self.turn.set(position.map_or(0, |it| it + 1));
    }

    /// The step that has chosen the machines of a fault. That may be the current `step`.
    pub(super) fn selecting_step(&self, step: usize, fault: &Fault) -> Option<usize> {
        match fault.earlier_selection.as_ref().unwrap_or(&fault.on) {
            Target::Selector { .. } => Some(step),
            target => self.step_of_selection(target),
        }
    }

    /// The step that has made the earlier choice to which a target refers.
    fn step_of_selection(&self, target: &Target) -> Option<usize> {
        let Target::Chosen(name) = target else {
            return None;
        };
        let selections = &self.monitor.history().selections;
        let choice = selections
            .iter()
            .rfind(|it| name.is_none() || it.name == *name);
        choice.map(|it| it.step)
    }

    /// The faults that `restore` leaves alone on the machines `on`.
    pub(super) fn spared_by(&self, restore: &Fault, on: &[MachineName]) -> Vec<FaultAction> {
        if let Some(choice) = &restore.earlier_selection {
            return self.faults_of_other_selections(choice, on);
        }
        let history = self.monitor.history();
        let faults = history.injected().map(|it| it.verb.clone());
        faults.filter(|it| restore.spares(it)).collect()
    }

    /// The faults on the machines `on` that have nothing to do with an earlier choice: two choices may
    /// happen to share a machine.
    pub(super) fn faults_of_other_selections(
        &self,
        choice: &Target,
        on: &[MachineName],
    ) -> Vec<FaultAction> {
        let own = self.step_of_selection(choice);
        let history = self.monitor.history();
        let selecting_steps = self.selecting_steps.borrow();
        // A choice that has injected no fault stands for its machines, so nothing is spared.
        if !selecting_steps.values().any(|it| Some(*it) == own) {
            return Vec::new();
        }
        let choice_of = |fault: &FaultRecord| selecting_steps.get(&fault.step?).copied();
        let active = on.iter().flat_map(|it| history.active_faults(it.as_str()));
        let chosen = active.filter(|it| choice_of(it).is_some());
        let (own, others): (Vec<_>, Vec<_>) = chosen.partition(|it| choice_of(it) == own);
        // Only a step that has chosen machines, and not just pods, restores the machines.
        let is_about_pods = !own.is_empty() && own.iter().all(|it| it.verb.hits_only_pods());
        let verbs = others.into_iter().map(|it| it.verb.clone());
        verbs
            .filter(|it| is_about_pods || it.hits_only_pods())
            .collect()
    }

    /// Faults in pods count too, so that no random choice can be in their way.
    fn has_fault(&self, machine: &MachineName) -> bool {
        self.monitor
            .history()
            .active_faults(machine.as_str())
            .next()
            .is_some()
    }
}

/// The machines of a target, and why they were selected.
struct Selection {
    machines: Vec<MachineName>,
    why: String,
}

impl Selection {
    fn new(machines: Vec<MachineName>, why: impl Into<String>) -> Self {
        let why = why.into();
        Self { machines, why }
    }
}

/// Makes a choice that is about nothing but its part.
async fn by_rule(
    engine: &Engine<'_>,
    step: usize,
    rule: SelectorRule,
    avoided: &[MachineName],
    span: &Span,
) -> Result<Selection> {
    let random = format!("at random, seed {}", engine.seed);
    let lease_of = |service: Service| format!("kube-system/{service}");
    Ok(match rule {
        SelectorRule::NextMaster => Selection::new(vec![next_master(engine)?], "it is its turn"),
        SelectorRule::NotEtcdLeader => {
            let leader = leader(engine, rule, span).await?;
            Selection::new(
                pick(engine, step, rule, Some(&leader), avoided)?,
                format!("{random}; the etcd leader is on {leader}"),
            )
        }
        SelectorRule::EtcdLeader => {
            Selection::new(vec![leader(engine, rule, span).await?], "it is the leader")
        }
        SelectorRule::ControllerManagerLeader => {
            let lease = lease_of(Service::KubeControllerManager);
            holder_of(engine, &rule, &lease, span).await?
        }
        SelectorRule::SchedulerLeader => {
            holder_of(engine, &rule, &lease_of(Service::KubeScheduler), span).await?
        }
        SelectorRule::VipHolder => Selection::new(
            vec![leader(engine, rule, span).await?],
            "it has the virtual address",
        ),
        SelectorRule::DnsMaster => {
            search(engine, &rule, span, async || {
                let dns = PodSelector {
                    labels: DNS_LABEL.to_owned(),
                    namespace: None,
                };
                let pods = running_pods(engine, &dns).await?;
                let nodes = Vec::from_iter(pods.into_iter().map(|it| it.machine));
                most_pods(engine, rule, "the cluster's DNS", &nodes)
            })
            .await?
        }
        _ => Selection::new(pick(engine, step, rule, None, avoided)?, random),
    })
}

/// The rest of a group. A step must not act on no machine at all.
async fn others(
    engine: &Engine<'_>,
    step: usize,
    except: &Except,
    span: &Span,
) -> Result<Selection> {
    let without = Box::pin(engine.machines(step, &except.without, span)).await?;
    let rest = rest(except, &without);
    if rest.is_empty() {
        let without = MachineName::list(&without);
        return Err(run_error(format!(
            "`{except}` leaves no machine: the choice is {without}"
        )));
    }
    Ok(Selection::new(rest, except.to_string()))
}

/// Looks for the machines of a choice until they are found, or the time is up.
async fn search(
    engine: &Engine<'_>,
    target: &impl std::fmt::Display,
    span: &Span,
    look: impl AsyncFn() -> Result<Selection, Unknown>,
) -> Result<Selection> {
    span.progress(format!("looking for `{target}`"));
    let limit = SELECTOR_TIMEOUT * slowness();
    let deadline = engine.recorder.now() + limit;
    let target = target.to_string();
    loop {
        let unknown = match look().await {
            Ok(chosen) => {
                engine.found_targets.borrow_mut().insert(target);
                return Ok(chosen);
            }
            Err(unknown) => unknown,
        };
        let reason = unknown.reason;
        if unknown.obstacle == Obstacle::Quorate {
            return Err(run_error(format!("cannot choose `{target}`: {reason}")));
        }
        if engine.recorder.now() >= deadline {
            let limit = format_duration(limit);
            let reason = format!("cannot choose `{target}` within {limit}: {reason}");
            // A target that was found before has no typo.
            return Err(match engine.found_targets.borrow().contains(&target) {
                true => failed(SymptomKind::ConditionUnmet, reason).with(Subject::Mention(target)),
                false => run_error(reason),
            });
        }
        engine.wait(RETRY_INTERVAL, |_| None::<()>).await?;
    }
}

/// The pods with some labels. The API says which they are, and the history whether they really run.
async fn running_pods(
    engine: &Engine<'_>,
    selector: &PodSelector,
) -> Result<Vec<RunningPod>, Unknown> {
    let mut pods = engine.backend.pods(selector).await?;
    let none = if pods.is_empty() {
        "no running pod has these labels"
    } else {
        "all pods with these labels are on nodes that are down or NotReady"
    };
    pods.retain(|pod| is_pod_running(engine, pod));
    if pods.is_empty() {
        return Err(Unknown::new(Obstacle::Cluster, none));
    }
    Ok(pods)
}

/// The same without those that are paused or wait for a restart. They keep their labels, but serve nobody.
async fn serving_pods(
    engine: &Engine<'_>,
    selector: &PodSelector,
) -> Result<Vec<RunningPod>, Unknown> {
    let mut pods = running_pods(engine, selector).await?;
    pods.retain(|pod| serves(engine, pod));
    if pods.is_empty() {
        return Err(Unknown::new(
            Obstacle::Cluster,
            "all pods with these labels are paused or wait for a restart",
        ));
    }
    Ok(pods)
}

fn serves(engine: &Engine<'_>, pod: &RunningPod) -> bool {
    let name = qualified_name(&pod.namespace, &pod.name);
    let history = engine.monitor.history();
    let liveness = history.pod_liveness(&name, &pod.machine, pod.started);
    liveness == Liveness::Running && pod.has_all_containers
}

fn is_pod_running(engine: &Engine<'_>, pod: &RunningPod) -> bool {
    let history = engine.monitor.history();
    history.liveness(&pod.machine, pod.started) == Liveness::Running
}

fn nodes_of(
    engine: &Engine<'_>,
    selector: &PodSelector,
    pods: &[RunningPod],
) -> Result<Selection, Unknown> {
    let machines = in_order(engine, pods.iter().map(|pod| &pod.machine))?;
    let names: Vec<&str> = pods.iter().map(|pod| pod.name.as_str()).collect();
    let why = format!("`{selector}` matches {}", names.join(", "));
    Ok(Selection::new(machines, why))
}

async fn named_by(engine: &Engine<'_>, command: &str) -> Result<Selection, Unknown> {
    let mut nodes = Vec::new();
    let mut why_none = "the command printed nothing".to_owned();
    for named in engine.backend.named_by(command).await? {
        let (node, pod) = match &named {
            NodeOrPod::Node(node) => (node, None),
            NodeOrPod::Pod(pod) => (&pod.machine, Some(pod)),
            NodeOrPod::IdlePod(name) => {
                why_none = format!("the command names {name}, which does not run");
                continue;
            }
        };
        if is_lost(engine, node) {
            why_none = format!("the command leads to {node}, which is down or NotReady");
        } else if let Some(RunningPod { name, .. }) = pod.filter(|it| !serves(engine, it)) {
            why_none = format!("the command names {name}, which is paused or waits for a restart");
        } else {
            nodes.push(node.clone());
        }
    }
    if nodes.is_empty() {
        return Err(Unknown::new(Obstacle::Cluster, why_none));
    }
    Ok(Selection::new(
        in_order(engine, nodes.iter())?,
        format!("by the output of `{command}`"),
    ))
}

/// These machines, each once and in the order of the topology.
fn in_order<'a>(
    engine: &Engine<'_>,
    names: impl Iterator<Item = &'a String>,
) -> Result<Vec<MachineName>, Unknown> {
    let machines = names.map(|name| in_topology(engine, name));
    let mut machines = machines.collect::<Result<Vec<_>, _>>()?;
    machines.sort_by_key(|name| engine.scenario.cluster.machines.get_index_of(name));
    machines.dedup();
    Ok(machines)
}

/// Looks for the holder of a Lease. A Lease goes on naming a dead holder until it expires. So after
/// a fault, the holder must renew it while Quorate is looking.
async fn holder_of(
    engine: &Engine<'_>,
    target: &impl std::fmt::Display,
    lease: &str,
    span: &Span,
) -> Result<Selection> {
    let needs_renewal = engine.monitor.history().injected().next().is_some();
    let first_seen = OnceCell::new();
    search(engine, target, span, async || {
        let holder = engine.backend.holder(lease).await?;
        let why = format!("{} holds the Lease {lease}", holder.identity);
        if needs_renewal && *first_seen.get_or_init(|| holder.renewed) == holder.renewed {
            let reason = format!("{why}, but does not renew it");
            return Err(Unknown::new(Obstacle::Cluster, reason));
        }
        Ok(Selection::new(
            vec![in_topology(engine, &holder.machine)?],
            why,
        ))
    })
    .await
}

/// Whether what the API says about the pods of a node is out of date.
fn is_lost(engine: &Engine<'_>, machine: &str) -> bool {
    engine.monitor.history().liveness(machine, None) != Liveness::Running
}

fn in_topology(engine: &Engine<'_>, name: &str) -> Result<MachineName, Unknown> {
    let mut machines = engine.scenario.cluster.machines.keys();
    let known = machines.find(|machine| machine.as_str() == name);
    known.cloned().ok_or_else(|| {
        let reason = format!("the chosen machine {name} is not in the topology");
        Unknown::new(Obstacle::Quorate, reason)
    })
}

fn candidates<'a>(
    engine: &Engine<'a>,
    rule: SelectorRule,
) -> impl Iterator<Item = &'a MachineName> + use<'a> {
    let cluster = &engine.scenario.cluster;
    let roles = rule.roles(cluster.roles());
    let machines = cluster.machines.values();
    machines
        .filter(move |machine| roles.contains(&machine.role))
        .map(|machine| &machine.name)
}

/// The place of a machine in a random order. It is the same in every release of Quorate.
fn rank(seed: u64, step: usize, name: &MachineName) -> impl Ord + use<> {
    Sha256::digest(format!("{seed} {step} {name}"))
}

/// Picks random machines without an active fault. The result depends on the seed and the step, not
/// on earlier choices.
fn pick(
    engine: &Engine<'_>,
    step: usize,
    rule: SelectorRule,
    except: Option<&MachineName>,
    avoided: &[MachineName],
) -> Result<Vec<MachineName>> {
    let size = rule.size(candidates(engine, rule).count());
    let healthy =
        candidates(engine, rule).filter(|name| !engine.has_fault(name) && Some(*name) != except);
    let mut healthy: Vec<&MachineName> = healthy.collect();
    if healthy.len() < size {
        let healthy = healthy.len();
        return Err(run_error(format!(
            "cannot choose `{rule}`: too few machines without an active fault ({healthy} of the {size} needed)"
        )));
    }
    healthy.sort_by_cached_key(|name| (avoided.contains(name), rank(engine.seed, step, name)));
    healthy.truncate(size);
    let names = engine.scenario.cluster.machines.keys();
    Ok(names
        .filter(|name| healthy.contains(name))
        .cloned()
        .collect())
}

/// The master whose turn it is, or the next one without an active fault.
fn next_master(engine: &Engine<'_>) -> Result<MachineName> {
    let turn = engine.turn.get();
    let masters: Vec<&MachineName> = candidates(engine, SelectorRule::NextMaster).collect();
    let mut from_turn = masters.iter().cycle().skip(turn).take(masters.len());
    let next = from_turn.find(|master| !engine.has_fault(master));
    next.map(|master| (*master).clone())
        .ok_or_else(|| run_error("cannot choose `next-master`: every master has an active fault"))
}

/// Waits until the leader of etcd or the holder of the virtual address is known.
async fn leader(engine: &Engine<'_>, rule: SelectorRule, span: &Span) -> Result<MachineName> {
    let since = engine.recorder.now();
    engine.backend.refresh();
    let find = |history: &History| match rule {
        SelectorRule::VipHolder => address_holder(history, since),
        // The others follow a lost leader until their election timeout.
        _ => etcd_leader(history, since)
            .filter(|it| !history.cut_off(it, &engine.scenario.cluster).is_ongoing()),
    };
    span.progress(format!("looking for `{rule}`"));
    let limit = SELECTOR_TIMEOUT * slowness();
    let name = engine.wait(limit, find).await?;
    let name = name.ok_or_else(|| {
        run_error(format!(
            "cannot choose `{rule}`: Quorate saw none for {}",
            format_duration(limit)
        ))
    })?;
    in_topology(engine, &name).map_err(|unknown| run_error(unknown.reason))
}

/// The node of each running pod of a workload.
async fn nodes_running(engine: &Engine<'_>, workload: &str) -> Result<Vec<String>, Unknown> {
    let namespace = workload.split_once('/').map_or("default", |it| it.0);
    let whole_namespace = PodSelector {
        labels: String::new(),
        namespace: Some(namespace.to_owned()),
    };
    let owners = [
        workload.to_owned(),
        Replicated::Deployment.owner(workload),
        Replicated::StatefulSet.owner(workload),
    ];
    let mut pods = engine.backend.pods(&whole_namespace).await?;
    pods.retain(|pod| {
        pod.application
            .as_ref()
            .is_some_and(|it| owners.contains(it))
            && is_pod_running(engine, pod)
    });
    Ok(pods.into_iter().map(|pod| pod.machine).collect())
}

/// The machine with the most pods `of` an application, and how many it runs. `nodes` has the node of each.
fn most_pods(
    engine: &Engine<'_>,
    rule: SelectorRule,
    of: &str,
    nodes: &[String],
) -> Result<Selection, Unknown> {
    let count = |machine: &MachineName| {
        nodes
            .iter()
            .filter(|node| *node == machine.as_str())
            .count()
    };
    let cluster = &engine.scenario.cluster;
    let is_master = |name: &MachineName| cluster.masters().any(|it| it.name == *name);
    let history = engine.monitor.history();
    let healthy = candidates(engine, rule)
        .filter(|name| history.faults_of(name.as_str()).all(|it| it.over.is_some()));
    match healthy
        .map(|machine| (count(machine), machine))
        .max_by_key(|(count, machine)| (*count, is_master(machine)))
    {
        Some((count @ 1.., machine)) => Ok(Selection::new(
            vec![machine.clone()],
            format!("it runs {count} of {} pods of {of}", nodes.len()),
        )),
        _ => {
            let role = rule.among(cluster.roles());
            Err(Unknown::new(
                Obstacle::Cluster,
                format!("none of the healthy {role} runs a pod of {of}"),
            ))
        }
    }
}

/// The machine with the virtual address. One that is cut off keeps it, so a holder without a fault comes first.
fn address_holder(history: &History, since: Moment) -> Option<String> {
    let has_fault = |machine: &str| history.faults_of(machine).any(|it| it.over.is_none());
    let holders = history.addressed.iter().filter(|(_, held)| ***held);
    let (machine, held) =
        holders.min_by_key(|(machine, held)| (has_fault(machine), held.at < since))?;
    (held.at >= since).then(|| machine.clone())
}

/// The machine of the member that more than half of all members follow.
fn etcd_leader(history: &History, since: Moment) -> Option<String> {
    let mut followers: BTreeMap<&str, usize> = BTreeMap::new();
    let members = history.etcd.values().filter(|member| member.at >= since);
    for leader in members.filter_map(|member| member.leader.as_deref()) {
        *followers.entry(leader).or_default() += 1;
    }
    let (leader, _) = followers
        .into_iter()
        .find(|(_, count)| *count > history.etcd.len() / 2)?;
    let (machine, _) = history
        .etcd
        .iter()
        .find(|(_, member)| member.member.as_deref() == Some(leader))?;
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
            names
                .into_iter()
                .min_by_key(|name| rank(seed, step, name))
                .unwrap()
                .to_string()
        };
        assert_eq!(
            [first(1, 0), first(2, 0), first(3, 0), first(1, 1)],
            ["master2", "master3", "master1", "master2"]
        );
    }

    #[test]
    fn the_etcd_leader_needs_more_than_half_of_all_members() {
        for (members, followers, expected) in [
            (3, 1, None),
            (4, 2, None),
            (5, 2, None),
            (5, 3, Some("master0")),
        ] {
            let mut history = History::default();
            for index in 0..members {
                let what = EventKind::Etcd(quorate_model::event::Etcd {
                    machine: format!("master{index}"),
                    member: Some(index.to_string()),
                    leader: (index < followers).then(|| "0".to_owned()),
                    ..Default::default()
                });
                history.apply(&quorate_model::event::Event {
                    at: Moment::from_secs(1.0),
                    wall: jiff::Timestamp::UNIX_EPOCH,
                    what,
                });
            }
            assert_eq!(
                etcd_leader(&history, Moment::START).as_deref(),
                expected,
                "{followers} of {members}"
            );
        }
    }
}
