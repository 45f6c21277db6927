//! A schedule: a sequence of faults that a cluster should survive, and its steps in a scenario.

use std::fmt;

use quorate_engine::scenario::Scenario;
use quorate_model::{Role, Service, Supervisor};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// The seconds between a repair and the next fault. A balancer needs four to use a master again.
const PAUSE: u32 = 5;
/// In this many seconds, leases expire and TCP backs off.
pub(super) const LONG: u32 = 30;
/// Shrinking makes no fault shorter than this many seconds.
pub(super) const SHORT: u32 = 15;
/// A schedule without faults lasts this many seconds, about as long as a pair.
const IDLE: u32 = 60;
/// The commands of [`FaultKind::FreezeEtcd`], as keys of a `fault`.
const FREEZE_ETCD: &str = "inject: 'kill -STOP $(static_pod_pid etcd)', \
    verify: 'grep --quiet stopped /proc/$(static_pod_pid etcd)/status', \
    revert: 'kill -CONT $(static_pod_pid etcd)'";
/// The names of the machines that the faults hit.
const NAMES: [&str; 2] = ["first", "second"];

/// What a fault does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum FaultKind {
    Kill,
    Pause,
    Isolate,
    /// Cuts a member off from the other members only.
    Partition,
    /// If etcd were stopped, kubelet could take minutes to start it again: see finding 7 in
    /// `docs/explanation/findings.md`.
    FreezeEtcd,
    /// Kills the process of etcd, which starts again by itself.
    RestartEtcd,
    /// Stopping the API server would take half a minute, and starting it as long.
    BlockApiServer,
}

/// The machine that a fault hits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum FaultTarget {
    EtcdLeader,
    EtcdFollower,
    ControllerManagerLeader,
    VipHolder,
    Worker,
    /// The same as the fault before.
    Same,
}

/// A fault in a schedule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ScheduledFault {
    pub(super) kind: FaultKind,
    pub(super) target: FaultTarget,
    /// The time until its repair, or until a fault that overlaps it.
    pub(super) seconds: u32,
    /// Whether the fault before is still active. Otherwise, that has just been repaired.
    pub(super) overlaps: bool,
}

/// A sequence of up to two faults. One without any shows whether a failure needs a fault at all.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Schedule(pub(super) Vec<ScheduledFault>);

/// What decides which faults a cluster claims to survive, and how they are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ClusterShape {
    members: usize,
    masters: usize,
    workers: usize,
    has_external_etcd: bool,
    is_etcd_in_pods: bool,
    /// The machines that can have the virtual address.
    holders: usize,
    has_balancers_on_masters: bool,
    api_port: u16,
}

impl FaultKind {
    pub(super) const ALL: [Self; 7] = [
        Self::Kill,
        Self::Pause,
        Self::Isolate,
        Self::Partition,
        Self::FreezeEtcd,
        Self::RestartEtcd,
        Self::BlockApiServer,
    ];

    fn cuts_network(self) -> bool {
        matches!(self, Self::Isolate | Self::Partition)
    }

    fn word(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::Pause => "pause",
            Self::Isolate => "isolate",
            Self::Partition => "partition",
            Self::FreezeEtcd => "freeze-etcd",
            Self::RestartEtcd => "restart-etcd",
            Self::BlockApiServer => "block-api",
        }
    }

    /// What it does to a machine, in words.
    fn phrase(self, machine: &str) -> String {
        match self {
            Self::Kill => format!("cut the power to {machine}"),
            Self::Pause => format!("freeze {machine}"),
            Self::Isolate => format!("unplug {machine}"),
            Self::Partition => format!("cut {machine} off from the other members"),
            Self::FreezeEtcd => format!("freeze only the etcd process of {machine}"),
            Self::RestartEtcd => format!("kill only the etcd process of {machine}"),
            Self::BlockApiServer => format!("block the API port of {machine}"),
        }
    }

    fn inject(self, on: &str, shape: ClusterShape) -> String {
        let members = if shape.has_external_etcd {
            "others"
        } else {
            "other-masters"
        };
        match self {
            Self::Kill | Self::Pause | Self::Isolate => format!("{}: {on}", self.word()),
            Self::Partition => format!("partition: {{ on: {on}, from: {members} }}"),
            Self::FreezeEtcd => format!("fault: {{ name: frozen-etcd, on: {on}, {FREEZE_ETCD} }}"),
            Self::RestartEtcd => format!("kill-service: {{ service: etcd, on: {on} }}"),
            Self::BlockApiServer => {
                let port = shape.api_port;
                format!("block: {{ on: {on}, ports: [{port}], direction: in }}")
            }
        }
    }

    fn revert(self, on: &str) -> Option<String> {
        match self {
            Self::RestartEtcd => None,
            Self::Kill => Some(format!("start: {on}")),
            _ => Some(format!("restore: {on}")),
        }
    }
}

impl FaultTarget {
    pub(super) const ALL: [Self; 6] = [
        Self::EtcdLeader,
        Self::EtcdFollower,
        Self::ControllerManagerLeader,
        Self::VipHolder,
        Self::Worker,
        Self::Same,
    ];

    /// Its target in a scenario, a word for names, and a phrase.
    fn words(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Self::EtcdLeader => ("etcd-leader", "leader", "the etcd leader"),
            Self::EtcdFollower => ("not-etcd-leader", "follower", "an etcd follower"),
            Self::ControllerManagerLeader => (
                "controller-manager-leader",
                "controller",
                "the leading controller manager's master",
            ),
            Self::VipHolder => ("vip-holder", "vip", "the holder of the virtual address"),
            Self::Worker => ("one-worker", "worker", "a worker"),
            Self::Same => ("chosen", "it", "the same machine"),
        }
    }
}

impl ScheduledFault {
    /// Whether its machine may still be this leader when the next fault begins. That fault would
    /// then hit the same machine.
    fn spares(self, leader: FaultTarget) -> bool {
        match leader {
            FaultTarget::EtcdLeader => self.kind == FaultKind::BlockApiServer,
            FaultTarget::ControllerManagerLeader => {
                self.kind == FaultKind::BlockApiServer || self.seconds < LONG
            }
            FaultTarget::VipHolder => !matches!(
                self.kind,
                FaultKind::Kill | FaultKind::Pause | FaultKind::Isolate
            ),
            // These choices skip machines with a fault.
            FaultTarget::EtcdFollower | FaultTarget::Worker | FaultTarget::Same => false,
        }
    }

    /// What it does, in words.
    pub(super) fn phrase(self) -> String {
        let (_, _, machine) = self.target.words();
        self.kind.phrase(machine)
    }
}

impl ClusterShape {
    pub(super) fn of(scenario: &Scenario) -> Self {
        let cluster = &scenario.cluster;
        let has_address = cluster.virtual_ip.is_some();
        Self {
            members: cluster.members().count(),
            masters: cluster.masters().count(),
            workers: cluster.of_role(Role::Worker).count(),
            has_external_etcd: cluster.external_etcd(),
            is_etcd_in_pods: cluster.layout.supervisor(Service::Etcd) == Supervisor::StaticPod,
            holders: usize::from(has_address) * cluster.address_candidates().count(),
            has_balancers_on_masters: cluster.roles().balancer == Role::Master,
            api_port: cluster.api_port,
        }
    }

    /// The role of the machine that a fault is aimed at.
    fn role(self, target: FaultTarget) -> Role {
        match target {
            FaultTarget::EtcdLeader | FaultTarget::EtcdFollower if self.has_external_etcd => {
                Role::Etcd
            }
            FaultTarget::VipHolder if !self.has_balancers_on_masters => Role::Balancer,
            FaultTarget::Worker => Role::Worker,
            _ => Role::Master,
        }
    }

    /// Whether a fault is worth aiming there. Others would repeat what one of these does.
    fn offers(self, kind: FaultKind, target: FaultTarget) -> bool {
        match target {
            _ if kind == FaultKind::FreezeEtcd && !self.is_etcd_in_pods => false,
            FaultTarget::EtcdLeader | FaultTarget::EtcdFollower => {
                kind != FaultKind::BlockApiServer
            }
            FaultTarget::ControllerManagerLeader => {
                matches!(kind, FaultKind::Kill | FaultKind::BlockApiServer)
            }
            FaultTarget::VipHolder => {
                self.holders > 1 && matches!(kind, FaultKind::Kill | FaultKind::Isolate)
            }
            FaultTarget::Worker => matches!(
                kind,
                FaultKind::Kill | FaultKind::Pause | FaultKind::Isolate
            ),
            FaultTarget::Same => false,
        }
    }

    /// Whether the cluster claims to survive these faults at once, each on another machine.
    fn survives(self, faults: &[(FaultKind, FaultTarget)]) -> bool {
        let count = |is_lost: &dyn Fn(FaultKind, Role) -> bool| {
            let lost = faults.iter().filter(|it| is_lost(it.0, self.role(it.1)));
            lost.count()
        };
        let etcd = self.role(FaultTarget::EtcdLeader);
        let members = count(&|kind, role| role == etcd && kind != FaultKind::BlockApiServer);
        let has_spare = |role, all| {
            let lost = count(&|_, its| its == role);
            lost == 0 || lost < all
        };
        2 * members < self.members
            && has_spare(Role::Master, self.masters)
            && has_spare(Role::Worker, self.workers)
            && has_spare(Role::Balancer, self.holders)
    }
}

impl Schedule {
    /// The index of the fault that has chosen the machine of this one.
    fn chooser(&self, index: usize) -> usize {
        let chooses = |hit: &ScheduledFault| hit.target != FaultTarget::Same;
        self.0[..=index].iter().rposition(chooses).unwrap_or(0)
    }

    /// Whether its steps can work, and the cluster claims to survive them.
    pub(super) fn fits(&self, shape: ClusterShape) -> bool {
        let hits = &self.0;
        let is_offered = |index: usize| {
            let target = hits[self.chooser(index)].target;
            shape.offers(hits[index].kind, target) && shape.survives(&[(hits[index].kind, target)])
        };
        let can_overlap = |index: usize| {
            let earlier = hits[index - 1];
            let later = hits[index];
            let target = hits[self.chooser(index - 1)].target;
            let is_possible = if later.target == FaultTarget::Same {
                match later.kind {
                    FaultKind::FreezeEtcd | FaultKind::RestartEtcd => earlier.kind.cuts_network(),
                    // That would end the frozen process.
                    FaultKind::Kill => false,
                    _ => earlier.kind == FaultKind::FreezeEtcd,
                }
            } else {
                let may_meet =
                    shape.role(target) == shape.role(later.target) && earlier.spares(later.target);
                !may_meet && shape.survives(&[(earlier.kind, target), (later.kind, later.target)])
            };
            is_possible && !earlier.overlaps && earlier.kind != FaultKind::RestartEtcd
        };
        hits.first().is_none_or(|first| !first.overlaps)
            && (0..hits.len()).all(is_offered)
            && (1..hits.len()).all(|index| !hits[index].overlaps || can_overlap(index))
    }

    /// Only its first faults.
    pub(super) fn up_to(&self, faults: usize) -> Self {
        Self(self.0.iter().copied().take(faults).collect())
    }

    /// The schedules with one fault less, and then those with one shorter fault.
    pub(super) fn smaller(&self) -> Vec<Self> {
        let mut all = Vec::new();
        for index in 0..self.0.len() {
            let mut hits = self.0.clone();
            let removed = hits.remove(index);
            if let Some(next) = hits.get_mut(index) {
                next.overlaps = false;
                if next.target == FaultTarget::Same {
                    next.target = removed.target;
                }
            }
            all.push(Self(hits));
        }
        for index in (0..self.0.len()).filter(|index| self.0[*index].seconds > SHORT) {
            let mut hits = self.0.clone();
            hits[index].seconds = SHORT.max(hits[index].seconds / 2);
            all.push(Self(hits));
        }
        all
    }

    /// Whether it has the pattern of another schedule: the same machines in the same order, after
    /// the same kind of first fault. What fails without any fault fails in every schedule.
    pub(super) fn resembles(&self, other: &Self) -> bool {
        if other.0.is_empty() {
            return true;
        }
        self.0.windows(other.0.len()).any(|hits| {
            let kinds = [hits[0].kind, other.0[0].kind];
            let mut pairs = hits.iter().zip(&other.0).enumerate();
            (kinds[0] == kinds[1] || kinds.iter().all(|it| it.cuts_network()))
                && pairs.all(|(index, (one, other))| {
                    one.target == other.target && (index == 0 || one.overlaps == other.overlaps)
                })
        })
    }

    /// The kind of its first fault, in a word.
    pub(crate) fn kind(&self) -> &'static str {
        self.0[0].kind.word()
    }

    /// A name for its scenario.
    pub(crate) fn name(&self) -> String {
        if self.0.is_empty() {
            return "no-fault".to_owned();
        }
        let each = self.0.iter().map(|hit| {
            let (_, target, _) = hit.target.words();
            format!("{}-{target}", hit.kind.word())
        });
        let words = each.collect::<Vec<_>>().join("-");
        let hash = Sha256::digest(self.to_string());
        format!(
            "{}-{hash:.4x}",
            format!("{words:.56}").trim_end_matches('-')
        )
    }

    /// Its steps, each as a line of YAML.
    pub(super) fn steps(&self, shape: ClusterShape) -> Vec<String> {
        if self.0.is_empty() {
            return vec![format!("hold: {IDLE}s")];
        }
        let mut steps = Vec::new();
        let mut active = Vec::new();
        for (index, hit) in self.0.iter().enumerate() {
            if !hit.overlaps && !active.is_empty() {
                steps.extend(self.repair(&std::mem::take(&mut active), shape));
                steps.push(format!("hold: {PAUSE}s"));
            }
            let name = NAMES[self.chooser(index)];
            let on = match hit.target {
                FaultTarget::Same => name.to_owned(),
                target => format!("{} as {name}", target.words().0),
            };
            steps.push(hit.kind.inject(&on, shape));
            steps.push(format!("hold: {}s", hit.seconds));
            active.push(index);
        }
        // The earlier faults stay short, so that they hit a cluster that is still recovering. While an
        // API server runs without its etcd, the usual balancer keeps sending requests to it.
        if active.iter().all(|it| {
            matches!(
                self.0[*it].kind,
                FaultKind::Kill | FaultKind::Pause | FaultKind::Isolate
            )
        }) {
            steps.push("expect: { cluster: working, within: 3m }".to_owned());
        }
        steps.extend(self.repair(&active, shape));
        steps
    }

    /// Reverts faults, the latest first, and waits until the programs that they have ended serve
    /// again. No cluster claims to survive another fault before that.
    fn repair(&self, active: &[usize], shape: ClusterShape) -> Vec<String> {
        let mut reverts = Vec::new();
        let mut waits = Vec::new();
        for index in active.iter().rev() {
            let kind = self.0[*index].kind;
            let chooser = self.chooser(*index);
            let name = NAMES[chooser];
            reverts.extend(kind.revert(name));
            if matches!(kind, FaultKind::Kill | FaultKind::RestartEtcd) {
                let check = match shape.role(self.0[chooser].target) {
                    Role::Master => format!("api: {{ is: reachable, on: {name} }}"),
                    Role::Etcd => "etcd: healthy".to_owned(),
                    Role::Worker => format!("node: {name}, is: ready"),
                    Role::Balancer => "api: reachable".to_owned(),
                };
                waits.push(format!("expect: {{ {check}, within: 5m }}"));
            }
        }
        // One `restore` reverts all faults of its machine.
        reverts.dedup();
        waits.dedup();
        [reverts, waits].concat()
    }
}

impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return write!(f, "do nothing for {IDLE} s");
        }
        for (index, hit) in self.0.iter().enumerate() {
            let joint = match index {
                0 => "",
                _ if hit.overlaps => "; before that is repaired, ",
                _ => "; just after the repair, ",
            };
            let wait = if hit.kind == FaultKind::RestartEtcd {
                " and wait"
            } else {
                ""
            };
            write!(f, "{joint}{}{wait} for {} s", hit.phrase(), hit.seconds)?;
        }
        Ok(())
    }
}
