//! Whether objects of any kind have a condition or a value, exist, or are gone.

use std::sync::{Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::core::DynamicObject;
use kube::{Client, ResourceExt};
use quorate_model::history::{History, Liveness, kubelet};
use quorate_model::{
    Cluster, DEFAULT_NAMESPACE, Evaluation, Obstacle, Subject, Symptom, SymptomKind, Unknown,
};
use quorate_observers::probe;
use quorate_observers::probe::object::{Kind, ObjectSelector};
use quorate_syntax::table::{Field, text_schema};
use quorate_syntax::{Problems, name, selector};
use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::definition::{CheckSpec, Definition, TestContext, TestOutcome};
use super::key::{CheckYaml, Key};
use super::statement::Check;
use super::wait_condition::WaitCondition;
use crate::constructors;

pub(super) static KEY: Key = Key {
    fields: &[
        Field::required(
            "object: deployment/web",
            "[Object](#object) of any kind, as kubectl names it: `KIND/NAME`. Or all with some labels: `pods app=db`",
            text_schema,
        ),
        Field::required(
            "has: condition=Available",
            "As for `kubectl wait --for`: `condition=NAME`, `condition=NAME=False`, `jsonpath={PATH}`, `jsonpath={PATH}=VALUE`, `create` or `delete`",
            text_schema,
        ),
        Field::optional(
            "namespace: shop",
            "Namespace of the object. Default: `default`",
            name::label_schema,
        ),
    ],
    doc: "\
        Checks an object of any kind that the API serves, including custom resources. Quorate \
        reads it through the load balancer once a second. The result is unknown while the API \
        does not answer, or while the `observedGeneration` of the status is out of date.\n\n\
        Name the kind as you would for kubectl, and add the group if it is ambiguous: \
        `cluster.postgresql.cnpg.io/db`. An unknown kind or namespace makes the run `error`, \
        even with `delete`. With labels, at least one object must match, and all matching \
        objects must meet the condition. With `delete`, none may match.\n\n\
        Quote a JSONPath condition, as in `has: \"jsonpath={.status.readyInstances}=2\"`. If the \
        path selects several values, all of them must equal the expected one.\n\n\
        The phase, readiness and `containerStatuses` of pods follow the rules for [node and pod \
        status](#node-and-pod-status), where any status change since the last step counts like a \
        start of the pod. For other kinds, the check trusts the API. For example, a Deployment \
        on a dead node stays Available for 40 s or more.",
    decode,
};

fn decode(given: &CheckYaml<'_>, problems: &mut Problems) -> Option<Check> {
    let object = given.read("object", problems, |node, problems| {
        let fix = "write `KIND/NAME`, such as `deployment/web`, or a kind and labels, such as `pods app=db`; a namespace goes into `namespace`";
        node.parse("an object", fix, problems, parse)
    });
    let wanted = given.read("has", problems, |node, problems| {
        let fix = "write `condition=Ready`, `condition=Ready=False`, `\"jsonpath={.status.phase}=Running\"`, `create` or `delete`";
        node.parse("something to wait for", fix, problems, WaitCondition::parse)
    });
    let namespace = given.read("namespace", problems, |node, problems| {
        name::decode_label(node, "a namespace", problems)
    });
    let (kind, which) = object?;
    Some(Check::new(ObjectHas {
        kind,
        which,
        namespace: namespace.unwrap_or_else(|| DEFAULT_NAMESPACE.to_owned()),
        wanted: wanted?,
        discovered: Mutex::default(),
    }))
}

/// Reads `KIND/NAME` or `KIND SELECTOR`.
fn parse(text: &str) -> Option<(String, ObjectSelector)> {
    let (kind, rest) = text.split_at(text.find(['/', ' '])?);
    // Some kinds allow more than domain names, as in `clusterrole/system:node`.
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-.:_@".contains(letter);
    let is_name =
        |name: &&str| name.starts_with(char::is_alphanumeric) && name.chars().all(is_plain);
    let which = match rest.strip_prefix('/') {
        Some(name) => ObjectSelector::Named(Some(name).filter(is_name)?.to_owned()),
        None => ObjectSelector::Labeled(
            Some(rest.trim())
                .filter(|it| selector::is_selector(it))?
                .to_owned(),
        ),
    };
    let kind = kind.to_lowercase();
    kind.split('.').all(name::is_label).then_some((kind, which))
}

/// The `object` check: one named object, or all objects that match a selector, meet a condition.
#[derive(Debug)]
struct ObjectHas {
    kind: String,
    which: ObjectSelector,
    namespace: String,
    wanted: WaitCondition,
    /// Discovery takes dozens of requests, so it is repeated only if the API stops serving the kind.
    discovered: Mutex<Option<Kind>>,
}

#[async_trait(?Send)]
impl Definition for ObjectHas {
    fn spec(&self) -> CheckSpec<'_> {
        let Self {
            kind,
            which,
            namespace,
            wanted,
            ..
        } = self;
        let (ObjectSelector::Named(names) | ObjectSelector::Labeled(names)) = which;
        let symptom =
            Symptom::from(SymptomKind::ConditionUnmet).with(Subject::Mention(names.clone()));
        CheckSpec {
            test: Some(format!("object {kind} {namespace} {which:?} {wanted:?}")),
            ..CheckSpec::new(symptom, format!("{} {wanted}", self.subject()))
        }
    }

    async fn test(&self, context: &TestContext<'_>) -> TestOutcome {
        match self.fetch(context.observers.balancer()).await {
            Ok((kind, objects)) => self.evaluate(
                &kind.resource.kind,
                &objects,
                context.cluster,
                &context.history,
            ),
            Err(unknown) => (unknown.into(), Json::Null),
        }
    }
}

impl ObjectHas {
    fn subject(&self) -> String {
        let kind = &self.kind;
        let subject = match &self.which {
            ObjectSelector::Named(name) => format!("{kind}/{name}"),
            ObjectSelector::Labeled(labels) => format!("{kind} {labels}"),
        };
        match self.namespace.as_str() {
            DEFAULT_NAMESPACE => subject,
            namespace => format!("{subject} in {namespace}"),
        }
    }

    fn discovered(&self) -> MutexGuard<'_, Option<Kind>> {
        self.discovered
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads the matching objects from the API.
    async fn fetch(&self, client: &Client) -> Result<(Kind, Vec<DynamicObject>), Unknown> {
        let known = self.discovered().clone();
        let mut kind = match known {
            Some(kind) => kind,
            None => Kind::discover(client, &self.kind).await?,
        };
        let read = async |kind: &Kind| kind.read(client, &self.namespace, &self.which).await;
        let mut objects = read(&kind).await?;
        // The API has stopped serving this version. The kind has either moved or been deleted.
        if objects.is_none()
            && let Some(moved) = Kind::rediscover(client, &self.kind).await?
        {
            kind = moved;
            objects = read(&kind).await?;
            if objects.is_none() {
                let name = &self.kind;
                let reason = format!("the API lists the kind `{name}`, but does not serve it");
                return Err(Unknown::new(Obstacle::Cluster, reason));
            }
        }
        *self.discovered() = Some(kind.clone());
        let objects = objects.unwrap_or_default();
        if objects.is_empty() {
            kind.require_namespace(client, &self.namespace).await?;
        }
        Ok((kind, objects))
    }

    /// Evaluates the check for objects of `kind`, such as `Pod`. Also returns what the API said about
    /// each object, for the event log.
    fn evaluate(
        &self,
        kind: &str,
        objects: &[DynamicObject],
        cluster: &Cluster,
        history: &History,
    ) -> TestOutcome {
        let mut results = Vec::new();
        let mut found = Vec::new();
        if objects.is_empty() && self.wanted != WaitCondition::Delete {
            let reason = format!("the API has no {}", self.subject());
            results.push(Evaluation::fails(reason));
        }
        for object in objects {
            let name = format!("{}/{}", self.kind, object.name_any());
            let json = json!(object);
            let reported = self.wanted.evaluate(&name, &json, kind == "Secret");
            let pod = Pod::deserialize(&json).ok().filter(|_| kind == "Pod");
            let machine = pod.as_ref().and_then(machine_of);
            found.push(json!({ "name": name, "machine": machine, "has": reported }));
            results.push(match pod {
                Some(pod) => self
                    .verify_pod(&name, &pod, reported, cluster, history)
                    .with(Subject::Pod(probe::watch::key(&pod)))
                    .with(Symptom::from_iter(machine.map(Subject::Machine))),
                None => reported,
            });
        }
        (Evaluation::all(results), json!({ "objects": found }))
    }

    /// Corrects the result that the API has `reported` for a pod, whose status may be out of date.
    fn verify_pod(
        &self,
        name: &str,
        pod: &Pod,
        reported: Evaluation,
        cluster: &Cluster,
        history: &History,
    ) -> Evaluation {
        let Some(machine) = machine_of(pod) else {
            return reported;
        };
        let started = probe::watch::starts(pod).max();
        let liveness = history.pod_liveness(&probe::watch::key(pod), &machine, started);
        // Only a report that the pod is alive, or about its containers, can outlive the truth.
        let needs_confirmation = match (self.wanted.implies_liveness(), liveness) {
            (Some(true), Liveness::Dead) => {
                return Evaluation::fails(format!("{name} has died on {machine}"));
            }
            (Some(true), Liveness::Frozen) => {
                return Evaluation::fails(format!("{name} is frozen on {machine}"));
            }
            (Some(false), Liveness::Dead | Liveness::Frozen) => return Evaluation::True,
            (Some(wants_alive), _) => wants_alive == (reported == Evaluation::True),
            (None, _) => self.wanted.is_about_containers(),
        };
        match kubelet::confirms_pod(last_status_update(pod), &machine, cluster, history) {
            Err(silence) if needs_confirmation => silence.evaluation(format!(
                "nobody has heard from {name} on {machine} since {}",
                history.clock.show(silence.since)
            )),
            _ => reported,
        }
    }
}

fn machine_of(pod: &Pod) -> Option<String> {
    let node = pod.spec.as_ref()?.node_name.as_deref()?;
    Some(probe::machine(node))
}

/// When kubelet last changed the status of the pod.
fn last_status_update(pod: &Pod) -> Option<Timestamp> {
    pod.managed_fields()
        .iter()
        .filter(|entry| entry.manager.as_deref() == Some("kubelet"))
        .filter_map(|entry| Some(entry.time.as_ref()?.0))
        .max()
}

impl constructors::Check {
    /// An object in the `default` namespace, or one without a namespace, has a condition or a
    /// value, exists or is gone. `object` is `KIND/NAME`, or a kind and labels: `pods app=db`.
    /// `has` is what `kubectl wait --for` takes.
    ///
    /// YAML: `{ object: deployment/web, has: condition=Available }`
    pub fn object(object: impl Into<String>, has: impl Into<String>) -> Self {
        Self(json!({ "object": object.into(), "has": has.into() }))
    }

    /// Like [`object`](Self::object), in this namespace.
    ///
    /// YAML: `{ object: pods app=db, namespace: shop, has: delete }`
    pub fn object_in(
        namespace: impl Into<String>,
        object: impl Into<String>,
        has: impl Into<String>,
    ) -> Self {
        Self(json!({ "object": object.into(), "namespace": namespace.into(), "has": has.into() }))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use quorate_model::State;
    use quorate_model::event::Ready;

    use super::*;
    use crate::check::tests::history_builder::{HistoryBuilder, cluster, wall};
    use crate::constructors::tests::assert_documented;
    use crate::fault::testing::action;

    const RUNNING: &str = "jsonpath={.status.phase}=Running";
    const NO_RESTARTS: &str = "jsonpath={.status.containerStatuses[0].restartCount}=0";

    fn evaluate(wanted: &str, pods: &[DynamicObject], story: &HistoryBuilder) -> Evaluation {
        let (kind, which) = parse("pods app=db").unwrap();
        let check = ObjectHas {
            kind,
            which,
            namespace: "shop".to_owned(),
            wanted: WaitCondition::parse(wanted).unwrap(),
            discovered: Mutex::default(),
        };
        check.evaluate("Pod", pods, &cluster(), &story.0).0
    }

    /// Evaluates the ready pod that [`HistoryBuilder::healthy`] has on master1. Its kubelet last changed its
    /// status at `updated`.
    pub(in crate::check) fn evaluate_pod(
        wanted: &str,
        updated: f64,
        story: &HistoryBuilder,
    ) -> Evaluation {
        let container =
            json!({ "restartCount": 0, "state": { "running": { "startedAt": wall(8.0) } } });
        let pod = serde_json::from_value(json!({
            "metadata": {
                "name": "sh-cgi-master1",
                "managedFields": [{ "manager": "kubelet", "time": wall(updated) }],
            },
            "spec": { "nodeName": "master1" },
            "status": {
                "phase": "Running",
                "conditions": [{ "type": "Ready", "status": "True" }],
                "containerStatuses": [container],
            },
        }));
        evaluate(wanted, &[pod.unwrap()], story)
    }

    #[test]
    fn only_delete_is_true_without_matching_objects() {
        let none = Evaluation::fails("the API has no pods app=db in shop");
        for (wanted, expected) in [
            ("delete", &Evaluation::True),
            ("create", &none),
            ("condition=Ready", &none),
        ] {
            assert_eq!(&evaluate(wanted, &[], &HistoryBuilder::default()), expected);
        }
    }

    #[test]
    fn a_pod_on_a_halted_machine_exists_but_is_neither_running_nor_ready() {
        for state in [State::Stopped, State::Paused] {
            let story = HistoryBuilder::healthy().machine(11.0, "master1", state);
            for wanted in [RUNNING, "condition=Ready"] {
                let result = evaluate_pod(wanted, 8.0, &story);
                assert!(matches!(result, Evaluation::False(_)), "{wanted}");
            }
            for wanted in ["create", "condition=Ready=False"] {
                assert_eq!(evaluate_pod(wanted, 8.0, &story), Evaluation::True);
            }
        }
    }

    #[test]
    fn a_pod_status_from_before_the_last_step_needs_confirmation() {
        let story = HistoryBuilder::healthy().fault(12.0, 12.5, action("fill-etcd"), "master2");
        let confirmed = story.clone().leases(14.0).leases(24.0);
        for wanted in [RUNNING, "condition=Ready=False", NO_RESTARTS] {
            let is_unknown = |updated, story| {
                matches!(evaluate_pod(wanted, updated, story), Evaluation::Unknown(_))
            };
            assert!(is_unknown(12.0, &story), "{wanted}");
            assert!(!is_unknown(13.0, &story), "{wanted}");
            assert!(!is_unknown(12.0, &confirmed), "{wanted}");
        }
        assert_eq!(evaluate_pod("create", 8.0, &story), Evaluation::True);
    }

    #[test]
    fn a_pod_status_is_unknown_while_its_node_is_not_ready() {
        let story = HistoryBuilder::healthy().node(11.0, "master1", Ready::Unknown);
        let result = evaluate_pod(NO_RESTARTS, 8.0, &story);
        assert!(matches!(result, Evaluation::Unknown(_)), "{result:?}");
    }

    #[test]
    fn constructors_equal_their_yaml() {
        let values = [
            constructors::Check::object("deployment/web", "condition=Available"),
            constructors::Check::object_in("shop", "pods app=db", "delete"),
        ];
        assert_documented(include_str!("object.rs"), &values);
    }
}
