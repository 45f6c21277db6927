//! Whether a DaemonSet has one Running and Ready pod on each machine where it should, and none
//! elsewhere.

use quorate_model::event::Pod;
use quorate_model::event::names::{DAEMON_SETS, LEASES, NODES, PODS};
use quorate_model::history::History;
use quorate_model::{
    Cluster, DEFAULT_WORKLOAD, Evaluation, Moment, Placement, Role, SymptomKind, Unknown, Workload,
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
    what: "a pod placement",
    keywords: Placement::KEYWORDS,
};

pub(super) static KEY: Key = Key {
    fields: &[
        Field::required(
            "daemonset: sh-cgi",
            "Name of a DaemonSet. Write `kube-system/kube-proxy` for one outside the `default` namespace",
            name::object_schema,
        ),
        Field::required(
            "pods: one-per-master",
            "Where its Running and Ready pods are: one on each master or on each node, and none elsewhere",
            || PLACEMENTS.schema(),
        ),
    ],
    doc: "",
    decode: |given, problems| {
        let name = given.object("daemonset", "DaemonSet", problems);
        let pods = given.word("pods", &PLACEMENTS, problems);
        let is_on_workers = name.as_deref() == Some(DEFAULT_WORKLOAD)
            && given
                .scope
                .workload
                .as_ref()
                .is_some_and(Workload::is_default)
            && !given.scope.of(&[Role::Worker]).is_empty();
        if is_on_workers && pods == Some(Placement::OnePerMaster) {
            problems
                .error(
                    &given.get("pods")?.place,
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

/// A DaemonSet has its pods where they should be.
#[derive(Debug, Clone, PartialEq)]
pub struct DaemonSet {
    /// The DaemonSet: `NAME`, or `NAMESPACE/NAME` outside of `default`.
    pub name: String,
    /// The machines that must have one of its pods.
    pub pods: Placement,
}

impl Definition for DaemonSet {
    fn spec(&self) -> CheckSpec<'_> {
        let kind = match self.pods {
            Placement::OnePerMaster => "master",
            Placement::OnePerNode => "node",
        };
        let workload = Some(("DaemonSet", self.name.as_str()));
        let words = format!("one pod of {} on every {kind}", self.name);
        CheckSpec {
            workload,
            watches: &[DAEMON_SETS, PODS, NODES, LEASES],
            ..CheckSpec::new(SymptomKind::PodsMissing, words)
        }
    }

    fn evaluate(
        &self,
        cluster: &Cluster,
        history: &History,
        _: Moment,
    ) -> Result<Evaluation, Unknown> {
        let Self { name, pods } = self;
        if !history.daemon_sets.contains(name) {
            return Ok(Evaluation::fails(format!("there is no DaemonSet `{name}`")));
        }
        let machines: Vec<&str> = cluster
            .placed(*pods)
            .map(|machine| machine.name.as_str())
            .collect();
        let mut mine: Vec<(&String, &Pod)> = history
            .pods
            .iter()
            .filter(|(_, pod)| pod.owner == *name && !pod.has_ended())
            .collect();
        let has_ready_pod = |machine: &&str| {
            mine.iter()
                .any(|(_, pod)| pod.ready && pod.node.as_deref() == Some(machine))
        };
        if machines.iter().all(has_ready_pod) {
            // With `maxSurge`, new pods are scheduled and started beside the old ones.
            let is_elsewhere = |pod: &Pod| {
                pod.node
                    .as_deref()
                    .is_some_and(|it| !machines.contains(&it))
            };
            mine.retain(|(_, pod)| pod.ready || is_elsewhere(pod));
        }
        let on = |machine: &str| {
            mine.iter()
                .filter(|(_, pod)| pod.node.as_deref() == Some(machine))
                .count()
        };
        let wrong = |machine: &&str| match on(machine) {
            0 => Some(format!("{machine} has no such pod")),
            1 => None,
            several => Some(format!("{machine} has {several} such pods")),
        };
        let missing = machines.iter().filter_map(wrong).collect();
        Ok(pods::run_on(&machines, &mine, missing, cluster, history))
    }
}

impl constructors::Check {
    /// A DaemonSet has one Running and Ready pod on each master, and none elsewhere. Write
    /// `NAMESPACE/NAME` for one outside the `default` namespace.
    ///
    /// YAML: `{ daemonset: etcd-backup, pods: one-per-master }`
    pub fn daemonset_on_every_master(name: impl Into<String>) -> Self {
        Self(json!({ "daemonset": name.into(), "pods": Placement::OnePerMaster }))
    }

    /// A DaemonSet has one Running and Ready pod on each node, and none elsewhere. Write
    /// `NAMESPACE/NAME` for one outside the `default` namespace.
    ///
    /// YAML: `{ daemonset: sh-cgi, pods: one-per-node }`
    pub fn daemonset_on_every_node(name: impl Into<String>) -> Self {
        Self(json!({ "daemonset": name.into(), "pods": Placement::OnePerNode }))
    }
}

#[cfg(test)]
mod tests {
    use crate::constructors::Check;
    use crate::constructors::tests::assert_documented;

    #[test]
    fn constructors_equal_their_yaml() {
        let values = [
            Check::daemonset_on_every_master("etcd-backup"),
            Check::daemonset_on_every_node("sh-cgi"),
        ];
        assert_documented(include_str!("daemonset.rs"), &values);
    }
}
