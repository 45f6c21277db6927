//! The `daemonset` check, which requires one Running and Ready pod on each expected machine, and
//! none elsewhere.

use quorate_model::event::Pod;
use quorate_model::event::names::{DAEMON_SETS, LEASES, NODES, PODS};
use quorate_model::history::History;
use quorate_model::{
    Cluster, DEFAULT_WORKLOAD, Evaluation, MachineName, Moment, Owner, OwnerKind, Placement,
    PodName, Role, SymptomKind, Unknown, Workload,
};
use quorate_syntax::name;
use quorate_syntax::table::{Field, Keywords};
use serde_json::json;

use super::definition::{CheckSpec, Definition};
use super::key::Key;
use super::pods;
use super::statement::Check;
use crate::constructors;

static PLACEMENTS: Keywords<Placement> = Keywords {
    display_name: "a pod placement",
    keywords: Placement::KEYWORDS,
};

pub(super) static KEY: Key = Key {
    fields: &[
        Field::required(
            "daemonset: sh-cgi",
            "This DaemonSet has one ready pod on each master, or on each node",
            name::object_schema,
        ),
        Field::required(
            "pods: one-per-master",
            "Expected placement: exactly one Running and Ready pod on each master or on each \
             node, and none elsewhere",
            || PLACEMENTS.schema(),
        ),
    ],
    doc: "",
    decode: |yaml, problems| {
        let name = yaml.read_object_name("daemonset", "DaemonSet", problems);
        let pods = yaml.read_keyword("pods", &PLACEMENTS, problems);
        let is_on_workers = name.as_deref() == Some(DEFAULT_WORKLOAD)
            && yaml
                .scope
                .workload
                .as_ref()
                .is_some_and(Workload::is_default)
            && !yaml.scope.machines_with_roles(&[Role::Worker]).is_empty();
        if is_on_workers && pods == Some(Placement::OnePerMaster) {
            problems
                .error(
                    &yaml.get("pods")?.place,
                    "`sh-cgi` also runs on the workers of this topology",
                )
                .fix("write `pods: one-per-node`");
        }
        Some(Check::new(DaemonSet {
            name: name?,
            pods: pods?,
        }))
    },
};

/// Asserts that the pods of a DaemonSet are ready and correctly placed.
#[derive(Debug, Clone, PartialEq)]
pub struct DaemonSet {
    /// The name of the DaemonSet, as `NAMESPACE/NAME` outside the `default` namespace.
    pub name: String,
    /// The machines that must each run one pod.
    pub pods: Placement,
}

impl Definition for DaemonSet {
    fn spec(&self) -> CheckSpec<'_> {
        let kind = match self.pods {
            Placement::OnePerMaster => "master",
            Placement::OnePerNode => "node",
        };
        let workload = Some(("DaemonSet", self.name.as_str()));
        let description = format!("one pod of {} on every {kind}", self.name);
        CheckSpec {
            workload,
            watches: &[DAEMON_SETS, PODS, NODES, LEASES],
            ..CheckSpec::new(SymptomKind::PodsMissing, description)
        }
    }

    fn evaluate(
        &self,
        cluster: &Cluster,
        history: &History,
        _: Moment,
    ) -> Result<Evaluation, Unknown> {
        let Self { name, pods } = self;
        if !history.pods.daemon_sets().contains(name) {
            return Ok(Evaluation::fails(format!("there is no DaemonSet `{name}`")));
        }
        let machines: Vec<_> = cluster
            .placed(*pods)
            .map(|machine| machine.name.clone())
            .collect();
        let mut owned: Vec<(&PodName, &Pod)> = history
            .pods
            .current()
            .iter()
            .filter(|(_, pod)| {
                pod.owner == Owner::named(OwnerKind::DaemonSet, name) && !pod.has_ended()
            })
            .collect();
        let has_ready_pod =
            |machine: &MachineName| owned.iter().any(|(_, pod)| pod.ready && pod.is_on(machine));
        if machines.iter().all(has_ready_pod) {
            // With `maxSurge`, a new pod starts next to the old one, which is not a duplicate.
            let is_elsewhere = |pod: &Pod| {
                pod.node
                    .as_ref()
                    .is_some_and(|node| !machines.contains(node))
            };
            owned.retain(|(_, pod)| pod.ready || is_elsewhere(pod));
        }
        let on = |machine: &MachineName| owned.iter().filter(|(_, pod)| pod.is_on(machine)).count();
        let misplacement = |machine: &MachineName| match on(machine) {
            0 => Some(format!("{machine} has no pod of {name}")),
            1 => None,
            several => Some(format!("{machine} has {several} pods of {name}")),
        };
        let missing = machines.iter().filter_map(misplacement).collect();
        Ok(pods::run_on(&machines, &owned, missing, cluster, history))
    }
}

impl constructors::Check {
    /// A DaemonSet has one Running and Ready pod on each master, and none elsewhere. Outside the
    /// `default` namespace, write the name as `NAMESPACE/NAME`.
    ///
    /// YAML: `{ daemonset: etcd-backup, pods: one-per-master }`
    pub fn daemonset_on_every_master(name: impl Into<String>) -> Self {
        Self(json!({ "daemonset": name.into(), "pods": Placement::OnePerMaster }))
    }

    /// A DaemonSet has one Running and Ready pod on each node, and none elsewhere. Outside the
    /// `default` namespace, write the name as `NAMESPACE/NAME`.
    ///
    /// YAML: `{ daemonset: sh-cgi, pods: one-per-node }`
    pub fn daemonset_on_every_node(name: impl Into<String>) -> Self {
        Self(json!({ "daemonset": name.into(), "pods": Placement::OnePerNode }))
    }
}

#[cfg(test)]
constructors::tests::documented![
    Check::daemonset_on_every_master("etcd-backup"),
    Check::daemonset_on_every_node("sh-cgi"),
];
