//! etcd's quorum, and the leaders that must react to a lost machine.

use std::time::Duration;

use quorate_model::SymptomKind;
use quorate_model::event::{Etcd, Silence};
use quorate_model::text::time;

use crate::case::{Case, lost};
use crate::finding::list;
use crate::{Finding, FindingKind, machines};

const CONTROLLER_MANAGER: &str = "kube-controller-manager";
/// By default, Kubernetes notices a lost node within this time, even if it led the controller manager.
const USUALLY_NOTICED: Duration = Duration::from_secs(80);
/// By default, another master takes over a lease within this time.
const USUALLY_REPLACED: Duration = Duration::from_secs(30);
pub(crate) const NOTICE_SOONER: &str =
    "lower `node-monitor-grace-period` of the controller manager. Its default is 40s or 50s";

/// A member that has left the others, and serves alone.
pub(crate) fn etcd_on_its_own(case: &Case<'_>) -> Vec<Finding> {
    let members = &case.history.etcd;
    // A procedure may shrink etcd on purpose.
    let has_only_booted = |name: &str| {
        let booted = case.history.booted.get(name).copied();
        booted > case.history.last_procedure
    };
    let alone = members.iter().filter(|(name, it)| {
        members.len() > 1 && it.healthy && it.members == Some(1) && has_only_booted(name)
    });
    let differences = case.history.first_snapshot.differences.iter();
    let differences = differences.filter(|it| it.program == "etcd");
    let each = alone.map(|(name, _)| {
        Finding::new(FindingKind::EtcdMemberLost, format!("etcd on {name} has formed a cluster of its own")).about("etcd", name)
            .seen([format!("since {name} has booted, it lists 1 member instead of {}", members.len())])
            .seen(differences.clone().map(machines::describe))
            .change("make it return as a member: it must keep its data, and must not have `--force-new-cluster`")
    });
    each.collect()
}

pub(crate) fn etcd(case: &Case<'_>) -> Vec<Finding> {
    let members = &case.history.etcd;
    if let Some(alarm) = members.values().flat_map(|it| &it.alarms).next() {
        let finding = Finding::new(FindingKind::EtcdAlarm, "etcd refuses writes")
            .seen([format!("it reports the alarm {alarm}")]);
        return vec![
            finding
                .seen(case.flag("etcd", "quota-backend-bytes"))
                .change("remove its cause, and run `etcdctl alarm disarm`"),
        ];
    }
    // A member names its leader until the election timeout, even if the leader is gone.
    let has_lost_leader = |member: &Etcd| {
        let leader = member
            .leader
            .as_ref()
            .and_then(|id| case.history.members.get(id));
        leader.is_some_and(|it| case.is_lost(it) && !members.get(it).is_some_and(|it| it.healthy))
    };
    if members.is_empty()
        || members
            .values()
            .any(|it| it.healthy && !has_lost_leader(it))
    {
        return Vec::new();
    }
    let machines = members.len();
    let listed = case.history.etcd_size.unwrap_or(machines);
    let needed = listed / 2 + 1;
    let is_down =
        |name: &&String| case.has_fault(name) || members[*name].silence == Some(Silence::Down);
    let (down, left): (Vec<_>, Vec<_>) = members.keys().partition(is_down);
    if left.len() >= needed {
        let timeout = case.flag("etcd", "election-timeout");
        let finding = Finding::new(
            FindingKind::EtcdLeaderless,
            format!("etcd has no leader, although {} have no fault", list(&left)),
        );
        let errors = case
            .survivors()
            .flat_map(|(_, it)| &it.calls)
            .filter(|it| it.program == "etcd");
        let mut peers = errors.filter_map(|it| case.machine_at(it.to.strip_suffix(":2380")?));
        return vec![match peers.find(|it| !case.has_fault(it)) {
            Some(peer) => finding
                .seen([format!("connections to {peer}:2380 get no answer")])
                .change("open port 2380 between all members"),
            None if timeout.is_some() => finding
                .seen(timeout)
                .change("lower the election timeout. Its default is 1000 ms"),
            // On a starved host, the members may only be slow to answer.
            None => return Vec::new(),
        }];
    }
    let finding = Finding::new(
        FindingKind::EtcdLeaderless,
        format!(
            "etcd has lost its quorum: it needs {needed} of its {listed} members, and has {}",
            left.len()
        ),
    );
    vec![if listed > machines {
        finding
            .seen([format!("its member list has {listed} entries, but only {machines} machines run etcd")])
            .change("remove each member that no longer exists, with `etcdctl member list` and `etcdctl member remove`")
    } else if !down.iter().all(|it| case.has_fault(it)) {
        finding.seen([format!("etcd does not answer on {}", list(&down))])
    } else {
        finding
            .seen([format!("no member is healthy without {}", list(&down))])
            .change(format!(
                "to survive this, run {} members",
                2 * down.len() + 1
            ))
    }]
}

pub(crate) fn controllers(case: &Case<'_>) -> Vec<Finding> {
    let needs_notice = case.shows(&[SymptomKind::LossUnnoticed]);
    let needs_controllers = needs_notice || case.shows(&[SymptomKind::ControllersStalled]);
    let leaders = [
        (CONTROLLER_MANAGER, needs_controllers),
        ("kube-scheduler", case.shows(&[SymptomKind::NotScheduled])),
    ];
    let findings = Vec::from_iter(
        leaders
            .iter()
            .filter(|(_, is_needed)| *is_needed)
            .filter_map(|(it, _)| no_leader(case, it)),
    );
    if !findings.is_empty() || !needs_notice {
        return findings;
    }
    case.history
        .nodes
        .keys()
        .filter_map(|it| not_noticed(case, it))
        .collect()
}

fn no_leader(case: &Case<'_>, program: &str) -> Option<Finding> {
    let holder = case
        .history
        .leaders
        .get(program)
        .filter(|it| case.has_fault(it))
        .filter(|_| {
            case.has_symptom() || case.at - case.history.last_change() > USUALLY_REPLACED
        })?;
    let finding = Finding::new(
        FindingKind::NoLeader,
        format!("no other {program} has taken over from {holder}"),
    )
    .seen([format!("its Lease still names {holder}")]);
    let manifest = format!("/{program}.yaml");
    let has_manifest = |it: &quorate_model::snapshot::MachineSnapshot| {
        it.files.keys().any(|it| it.ends_with(&manifest))
    };
    let is_static_pod = case
        .history
        .first_snapshot
        .machines
        .get(holder)
        .is_some_and(has_manifest);
    if is_static_pod && !case.survivors().any(|(_, it)| has_manifest(it)) {
        return Some(
            finding
                .seen([format!(
                    "no other master has {program}.yaml among its static pods"
                )])
                .change(format!("run {program} on every master")),
        );
    }
    if let Some(duration) = case.flag(program, "leader-elect-lease-duration") {
        return Some(
            finding
                .seen([duration])
                .change("lower that duration. Its default is 15s"),
        );
    }
    let error = case
        .survivors()
        .find_map(|(name, it)| Some((name, it.errors.iter().find(|it| it.program == program)?)));
    let error =
        error.map(|(name, it)| format!("on {name}, it logs `{}`", case.with_names(&it.message)));
    // Another fault of its machine may have left it running.
    case.is_lost(holder).then(|| finding.seen(error))
}

/// The finding for a lost node that is still Ready.
pub(crate) fn not_noticed(case: &Case<'_>, node: &str) -> Option<Finding> {
    let lost = lost(case.history, node)
        .iter()
        .find(|it| it.contains(&case.at))
        .filter(|_| case.is_ready(node))
        .filter(|it| case.has_symptom() || case.at - it.start > USUALLY_NOTICED)?;
    let finding = Finding::new(
        FindingKind::LossUnnoticed,
        format!("Kubernetes has not noticed yet that {node} is gone"),
    )
    .seen([format!(
        "it was still Ready after {}",
        time(case.at - lost.start)
    )]);
    if let Some(controllers) = case.flag_if(CONTROLLER_MANAGER, "controllers", |value| {
        value.contains("-node")
    }) {
        return Some(
            finding
                .seen([controllers])
                .change("enable the node lifecycle controller"),
        );
    }
    let flags = ["node-monitor-grace-period", "node-monitor-period"]
        .map(|it| case.flag(CONTROLLER_MANAGER, it));
    let flags = Vec::from_iter(flags.into_iter().flatten());
    if flags.is_empty() && case.at - lost.start > USUALLY_NOTICED {
        return Some(finding.seen([
            "a working controller manager needs about a minute for that, and no flag asks for more",
        ]));
    }
    Some(finding.seen(flags).change(NOTICE_SOONER))
}
