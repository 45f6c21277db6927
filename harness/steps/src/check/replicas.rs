//! Whether a Deployment or a StatefulSet has a number of Running and Ready pods, on the given machines
//! and nowhere else.

use quorate_model::event::Pod;
use quorate_model::event::names::{LEASES, NODES, PODS};
use quorate_model::history::History;
use quorate_model::{Cluster, Evaluation, Moment, Replicated, SymptomKind, Target, Unknown};
use quorate_syntax::table::{Field, number_schema};
use quorate_syntax::{Node, Problems, name, target};
use serde_json::json;

use super::definition::{CheckSpec, Definition, targeted};
use super::key::{CheckYaml, Key};
use super::statement::Check;
use super::{key, pods};
use crate::constructors;

const COUNT: Field = Field::required(
    "pods: 4",
    "Exact number of Running and Ready pods, or a minimum: `at-least 2`",
    || json!({ "anyOf": [number_schema(1, 1000), { "type": "string", "pattern": "^at-least [0-9]+$" }] }),
);
const ON: Field = Field::optional(
    "on: [worker1, worker2]",
    "Nodes that run all of these pods. With `at-least`, pods on other nodes are ignored. Default: any node",
    target::schema,
);

pub(super) static DEPLOYMENT: Key = Key {
    fields: &[
        Field::required(
            "deployment: web",
            "Name of a Deployment. Write `kube-system/coredns` for one outside the `default` namespace",
            name::object_schema,
        ),
        COUNT,
        ON,
    ],
    doc: "",
    decode: |given, problems| decode(Replicated::Deployment, given, problems),
};

pub(super) static STATEFUL_SET: Key = Key {
    fields: &[
        Field::required(
            "statefulset: db",
            "Name of a StatefulSet",
            name::object_schema,
        ),
        COUNT,
        ON,
    ],
    doc: "",
    decode: |given, problems| decode(Replicated::StatefulSet, given, problems),
};

fn decode(kind: Replicated, given: &CheckYaml<'_>, problems: &mut Problems) -> Option<Check> {
    let name = given.object(given.key, kind.as_str(), problems);
    let pods = given.read("pods", problems, decode_count);
    let on = given.machines("on", key::NODES, problems);
    let (pods, is_minimum) = pods?;
    Some(Check::new(Replicas {
        kind,
        name: name?,
        pods,
        is_minimum,
        on,
    }))
}

/// Reads `N` or `at-least N`. Returns the number, and whether it is a minimum.
fn decode_count(node: &Node, problems: &mut Problems) -> Option<(usize, bool)> {
    let fix = "write an exact number such as `pods: 4`, or a minimum such as `pods: at-least 2`";
    node.parse("a number of pods from 1 to 1000", fix, problems, |text| {
        let minimum = text.strip_prefix("at-least ");
        let count: usize = minimum.unwrap_or(text).parse().ok()?;
        (1..=1000)
            .contains(&count)
            .then_some((count, minimum.is_some()))
    })
}

/// A workload has a number of ready pods, and all of them are on the given machines, if any.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Replicas {
    pub kind: Replicated,
    /// Its name: `NAME`, or `NAMESPACE/NAME` outside of `default`.
    pub name: String,
    /// The number of pods.
    pub pods: usize,
    /// Whether more pods are fine too.
    pub is_minimum: bool,
    /// The nodes that run them; any by default.
    pub on: Option<Target>,
}

impl Definition for Replicas {
    fn spec(&self) -> CheckSpec<'_> {
        let Self {
            kind,
            name,
            pods,
            is_minimum,
            on,
        } = self;
        let place = on.as_ref().map_or(String::new(), |on| format!(" on {on}"));
        let bound = if *is_minimum { "at least " } else { "" };
        let words = format!("{bound}{} of {name}{place}", counted(*pods));
        let workload = Some((kind.as_str(), name.as_str()));
        CheckSpec {
            on: on.as_ref(),
            roles: key::NODES,
            workload,
            watches: &[PODS, NODES, LEASES],
            ..CheckSpec::new(SymptomKind::PodsMissing, words)
        }
    }

    /// Terminating pods do not count: a machine that is off cannot confirm that they are gone. Nor
    /// do pods that have ended.
    fn evaluate(
        &self,
        cluster: &Cluster,
        history: &History,
        _: Moment,
    ) -> Result<Evaluation, Unknown> {
        let Self {
            kind,
            name,
            pods,
            is_minimum,
            on,
        } = self;
        let machines = targeted(on.as_ref(), cluster, history);
        let owner = kind.owner(name);
        let mine: Vec<(&String, &Pod)> = history
            .pods
            .iter()
            .filter(|(_, pod)| pod.owner == owner && pod.is_live())
            .collect();
        let nodes = if *is_minimum {
            machines.clone()
        } else {
            targeted(None, cluster, history)
        };
        let is_ready = |pod| pods::run_on(&nodes, &[pod], Vec::new(), cluster, history);
        let mut ready = mine.clone();
        ready.retain(|pod| !matches!(is_ready(*pod), Evaluation::False(_)));
        let certain = ready
            .iter()
            .filter(|pod| is_ready(**pod) == Evaluation::True)
            .count();
        if *is_minimum && certain >= *pods {
            return Ok(Evaluation::True);
        }
        if (certain..=ready.len()).contains(pods) {
            return Ok(pods::run_on(
                &machines,
                &ready,
                Vec::new(),
                cluster,
                history,
            ));
        }
        let count = (mine.len() != *pods).then(|| {
            let ready = match ready.len() {
                all if all == mine.len() => counted(all),
                some => format!("{some} of {} ready", counted(mine.len())),
            };
            let bound = if *is_minimum { "at least " } else { "" };
            format!("the {kind} `{name}` has {ready}, not {bound}{pods}")
        });
        Ok(pods::run_on(
            &machines,
            &mine,
            count.into_iter().collect(),
            cluster,
            history,
        ))
    }
}

impl constructors::Check {
    /// A Deployment has exactly this many Running and Ready pods, from 1 to 1000. Write
    /// `NAMESPACE/NAME` for one outside the `default` namespace.
    ///
    /// YAML: `{ deployment: web, pods: 4 }`
    pub fn deployment_ready(name: impl Into<String>, pods: u32) -> Self {
        Self(json!({ "deployment": name.into(), "pods": pods }))
    }

    /// Like [`deployment_ready`](Self::deployment_ready), and all pods run on these nodes.
    ///
    /// YAML: `{ deployment: web, pods: 4, on: workers }`
    pub fn deployment_ready_on(
        name: impl Into<String>,
        pods: u32,
        on: impl Into<constructors::Target>,
    ) -> Self {
        Self(json!({ "deployment": name.into(), "pods": pods, "on": on.into() }))
    }

    /// A StatefulSet has exactly this many Running and Ready pods, from 1 to 1000. Write
    /// `NAMESPACE/NAME` for one outside the `default` namespace.
    ///
    /// YAML: `{ statefulset: db, pods: 4 }`
    pub fn statefulset_ready(name: impl Into<String>, pods: u32) -> Self {
        Self(json!({ "statefulset": name.into(), "pods": pods }))
    }

    /// Like [`statefulset_ready`](Self::statefulset_ready), and all pods run on these nodes.
    ///
    /// YAML: `{ statefulset: db, pods: 4, on: workers }`
    pub fn statefulset_ready_on(
        name: impl Into<String>,
        pods: u32,
        on: impl Into<constructors::Target>,
    ) -> Self {
        Self(json!({ "statefulset": name.into(), "pods": pods, "on": on.into() }))
    }

    /// A Deployment has at least this many Running and Ready pods, from 1 to 1000.
    ///
    /// YAML: `{ deployment: web, pods: at-least 2 }`
    pub fn deployment_ready_at_least(name: impl Into<String>, pods: u32) -> Self {
        Self(json!({ "deployment": name.into(), "pods": format!("at-least {pods}") }))
    }

    /// A StatefulSet has at least this many Running and Ready pods, from 1 to 1000.
    ///
    /// YAML: `{ statefulset: db, pods: at-least 2 }`
    pub fn statefulset_ready_at_least(name: impl Into<String>, pods: u32) -> Self {
        Self(json!({ "statefulset": name.into(), "pods": format!("at-least {pods}") }))
    }
}

fn counted(pods: usize) -> String {
    format!("{pods} {}", if pods == 1 { "pod" } else { "pods" })
}

#[cfg(test)]
mod tests {
    use crate::constructors::tests::assert_documented;
    use crate::constructors::{Check, Target};

    #[test]
    fn constructors_equal_their_yaml() {
        let values = [
            Check::deployment_ready("web", 4),
            Check::deployment_ready_on("web", 4, Target::Workers),
            Check::statefulset_ready("db", 4),
            Check::statefulset_ready_on("db", 4, Target::Workers),
            Check::deployment_ready_at_least("web", 2),
            Check::statefulset_ready_at_least("db", 2),
        ];
        assert_documented(include_str!("replicas.rs"), &values);
    }
}
