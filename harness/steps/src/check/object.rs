//! Whether objects of any kind have a condition or a value, exist, or are gone.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::core::DynamicObject;
use quorate_model::history::{
    History, Liveness, ObjectReading, ObjectReadings, PodDeletion, kubelet,
};
use quorate_model::{
    DEFAULT_NAMESPACE, Doubt, Judgement, Moment, Obstacle, Topology, qualified_name,
};
use quorate_observe::probe;
use quorate_observe::probe::object::{Kind, ObjectSelector};
use quorate_syntax::table::{Field, number, number_schema, text_schema};
use quorate_syntax::{Problems, name, selector};
use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::definition::{CheckSpec, Definition, TestContext, Tested, latest_test};
use super::key::{CheckYaml, Key};
use super::statement::Check;
use super::wanted::WaitCondition;
use crate::constructors;

const MOST_OBJECTS: u32 = 10_000;

pub(super) static KEY: Key = Key {
    fields: &[
        Field::required(
            "object: deployment/web",
            "[Object](#objects) of any kind, as kubectl names it: `KIND/NAME`. Or all with some labels: `pods app=db`",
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
        Field::optional(
            "at-most: 1",
            "With labels: no more than this many of the objects have it. Default: all must have it",
            || number_schema(0, MOST_OBJECTS),
        ),
    ],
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
    let at_most = given.read("at-most", problems, |n, p| number(n, 0, MOST_OBJECTS, p));
    let (kind, which) = object?;
    if let Some(node) = given.get("at-most")
        && (matches!(which, ObjectSelector::Named(_)) || wanted == Some(WaitCondition::Delete))
    {
        problems
            .error(
                &node.place,
                "`at-most` counts objects with labels that exist",
            )
            .fix("write for example `{ object: pods app=job, has: \"jsonpath={.status.phase}=Running\", at-most: 1 }`");
    }
    Some(Check::new(ObjectHas {
        kind,
        which,
        namespace: namespace.unwrap_or_else(|| DEFAULT_NAMESPACE.to_owned()),
        wanted: wanted?,
        at_most,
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

/// An object, or all with some labels, have what is wanted.
#[derive(Debug)]
struct ObjectHas {
    kind: String,
    which: ObjectSelector,
    namespace: String,
    wanted: WaitCondition,
    /// How many may have it, unless all must.
    at_most: Option<u32>,
    /// Discovery takes dozens of requests, so it is repeated only if the API stops serving the kind.
    discovered: Mutex<Option<Kind>>,
}

#[async_trait(?Send)]
impl Definition for ObjectHas {
    fn spec(&self) -> CheckSpec<'_> {
        let count = self
            .at_most
            .map(|it| format!("at most {it} of the "))
            .unwrap_or_default();
        CheckSpec {
            is_tested: true,
            needs_past: self.at_most.is_some(),
            ..CheckSpec::new(format!("{count}{} {}", self.subject(), self.wanted))
        }
    }

    fn judge(
        &self,
        topology: &Topology,
        history: &History,
        since: Moment,
    ) -> Result<Judgement, Doubt> {
        let words = self.spec().words;
        let tested = latest_test(&words, history, since)?;
        let has_read = history
            .tests
            .get(&words)
            .is_some_and(|it| !it.found.is_null());
        Ok(match history.objects.get(&words).filter(|_| has_read) {
            Some(readings) => self.conclude(readings, topology, history),
            None => tested,
        })
    }

    async fn test(&self, context: &TestContext<'_>) -> Tested {
        let history = &context.history;
        let list = match self.look(context).await {
            Ok(list) => list,
            Err(doubt) => return (doubt.into(), Json::Null),
        };
        let found = json!({ "objects": list });
        // This judgement is only for the reader of the log.
        let mut readings = history
            .objects
            .get(&self.spec().words)
            .cloned()
            .unwrap_or_default();
        readings.add(history.now, list);
        (self.conclude(&readings, context.topology, history), found)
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

    async fn look(&self, context: &TestContext<'_>) -> Result<Vec<ObjectReading>, Doubt> {
        let client = context.observers.balancer();
        let known = self.discovered().clone();
        let mut kind = match known {
            Some(kind) => kind,
            None => Kind::discover(client, &self.kind).await?,
        };
        let read = async |kind: &Kind| kind.read(client, &self.namespace, &self.which).await;
        let objects = match read(&kind).await? {
            Some(objects) => objects,
            None => match Kind::rediscover(client, &self.kind).await? {
                Some(moved) => {
                    kind = moved;
                    read(&kind).await?.ok_or_else(|| {
                        let reason = format!(
                            "the API lists the kind `{}`, but does not serve it",
                            self.kind
                        );
                        Doubt::new(Obstacle::Cluster, reason)
                    })?
                }
                None => Vec::new(),
            },
        };
        *self.discovered() = Some(kind.clone());
        if objects.is_empty() {
            kind.require_namespace(client, &self.namespace).await?;
        }
        Ok(objects
            .iter()
            .map(|it| self.reading(it, &kind.resource.kind))
            .collect())
    }

    fn reading(&self, object: &DynamicObject, kind: &str) -> ObjectReading {
        let name = format!("{}/{}", self.kind, object.name_any());
        let mut json = json!(object);
        let pod = Pod::deserialize(&json).ok().filter(|_| kind == "Pod");
        if pod.is_some() && self.at_most.is_some() {
            // Its status is not outdated: a pod keeps running until kubelet learns of a change.
            json["metadata"]["generation"].take();
        }
        ObjectReading {
            has: self.wanted.judge(&name, &json, kind == "Secret"),
            name,
            uid: object.uid().unwrap_or_default(),
            started: pod.as_ref().and_then(last_started),
            reported: pod.as_ref().and_then(last_reported),
            machine: pod
                .and_then(|it| it.spec?.node_name)
                .as_deref()
                .map(probe::machine),
        }
    }

    fn conclude(
        &self,
        readings: &ObjectReadings,
        topology: &Topology,
        history: &History,
    ) -> Judgement {
        let ObjectReadings {
            listed,
            gone,
            has_matched,
            ..
        } = readings;
        let Some(most) = self.at_most else {
            if listed.is_empty() && self.wanted != WaitCondition::Delete {
                return Judgement::False(format!("the API has no {}", self.subject()));
            }
            return Judgement::all(
                listed
                    .iter()
                    .map(|it| self.really_has(it, topology, history)),
            );
        };
        // Otherwise, a typo would satisfy the check. If a healthy cluster has no match, only the labels
        // can be shown to be right.
        let (is_spelled_right, proof) = if most == 0 || self.wanted.claims_life() == Some(false) {
            (
                !listed.is_empty() || !gone.is_empty(),
                &WaitCondition::Create,
            )
        } else {
            (*has_matched, &self.wanted)
        };
        if !is_spelled_right {
            let reason = format!(
                "there have never been {} {proof}; if they come later, add `except: {{ during: start-up }}`",
                self.subject()
            );
            return Judgement::unknown(Obstacle::Quorate, reason);
        }
        let listed = listed
            .iter()
            .map(|it| (self.really_has(it, topology, history), it.name.clone()));
        let deleted = gone
            .values()
            .filter_map(|(at, pod)| self.deleted_pod(pod, *at, topology, history));
        let unread = self.unread_pods(readings, topology, history);
        at_most(most as usize, listed.chain(deleted).chain(unread))
    }

    /// The judgement and the name of a pod that lists have lacked since `unlisted`, if it may still run.
    fn deleted_pod(
        &self,
        pod: &ObjectReading,
        unlisted: Moment,
        topology: &Topology,
        history: &History,
    ) -> Option<(Judgement, String)> {
        let machine = pod.machine.as_ref()?;
        // It may only have lost its label.
        let exists = history
            .pod_named(&self.in_history(pod))
            .is_some_and(|it| it.uid == pod.uid);
        let deletion = history.deletions.iter().find(|it| it.pod.uid == pod.uid);
        let has_stopped = deletion.is_some_and(|it| it.had_stopped);
        let never_ran = pod.started.is_none();
        let is_dead = history.liveness(machine, pod.started) == Liveness::Dead;
        if !self.counts_deleted_pods() || exists || has_stopped || is_dead || never_ran {
            return None;
        }
        let deleted = deletion.map_or(unlisted, |it| it.at.min(unlisted));
        let mut has = self.really_has(pod, topology, history);
        if !kubelet::has_missed(machine, deleted, topology, history) {
            let silent = kubelet::has_reported_since(machine, deleted, topology, history).err()?;
            let reason = format!("{machine} has not reported since {} was deleted", pod.name);
            has = Judgement::all([has, silent.judgement(reason)]);
        }
        Some((
            has,
            format!("{} (deleted, but still on {machine})", pod.name),
        ))
    }

    /// A deleted pod that still runs counts, unless the check looks for pods that are unwell.
    fn counts_deleted_pods(&self) -> bool {
        self.wanted.claims_life() != Some(false)
    }

    /// The name of a pod in the history.
    fn in_history(&self, pod: &ObjectReading) -> String {
        let name = pod.name.rsplit('/').next().unwrap_or_default();
        qualified_name(&self.namespace, name)
    }

    /// The pods of the same application that were deleted before this check read them, and may still run.
    fn unread_pods(
        &self,
        readings: &ObjectReadings,
        topology: &Topology,
        history: &History,
    ) -> Vec<(Judgement, String)> {
        let read = readings
            .listed
            .iter()
            .chain(readings.gone.values().map(|(_, it)| it));
        let read = Vec::from_iter(
            read.filter(|it| it.machine.is_some())
                .map(|it| (self.in_history(it), &it.uid)),
        );
        let deleted = history
            .deletions
            .iter()
            .filter(|it| !readings.was_reading_at(it.at))
            .filter(|it| !it.had_stopped && self.counts_deleted_pods());
        let each = deleted.filter_map(|PodDeletion { at, pod, .. }| {
            let machine = pod.node.as_ref()?;
            let is_related = read.iter().any(|(name, _)| {
                history
                    .pod_named(name)
                    .is_some_and(|it| it.owner == pod.owner)
            });
            let may_run = history.liveness(machine, pod.started) != Liveness::Dead
                && kubelet::has_missed(machine, *at, topology, history);
            (is_related && may_run && !read.contains(&(pod.pod.clone(), &pod.uid))).then(|| {
                let reason = format!(
                    "{} was deleted before this check began, but may still run on {machine}",
                    pod.pod
                );
                (
                    Judgement::unknown(Obstacle::Cluster, reason),
                    pod.pod.clone(),
                )
            })
        });
        each.collect()
    }

    /// Corrects what the API says about a pod by what has become of its machine.
    fn really_has(
        &self,
        object: &ObjectReading,
        topology: &Topology,
        history: &History,
    ) -> Judgement {
        let ObjectReading {
            name, has, started, ..
        } = object;
        let Some(machine) = &object.machine else {
            return has.clone();
        };
        let claims_life = self.wanted.claims_life();
        let liveness = history.pod_liveness(&self.in_history(object), machine, *started, topology);
        // Once a kubelet has a pod, it needs no API to start it or to find it ready.
        let can_change = started.is_some()
            && history
                .pod_named(&self.in_history(object))
                .is_none_or(|it| it.uid != object.uid || !it.has_ended());
        let may_have_it_unseen = can_change
            && *has != Judgement::True
            && self.at_most.is_some()
            && kubelet::has_missed(machine, history.now, topology, history);
        match (claims_life, liveness) {
            (Some(true), Liveness::Dead) => {
                Judgement::False(format!("{name} has died on {machine}"))
            }
            (Some(false), Liveness::Dead | Liveness::Frozen) => Judgement::True,
            // A pod that is frozen or cut off can go on at any moment.
            (Some(true), _) if self.at_most.is_some() && !may_have_it_unseen => has.clone(),
            (Some(true), Liveness::Frozen) if self.at_most.is_none() => {
                Judgement::False(format!("{name} is frozen on {machine}"))
            }
            _ => {
                // A pod can be in a state for less time than its kubelet needs to confirm it. The time of a
                // report has no fraction, so one from the same second as the step may be older.
                let is_fresh = |time| kubelet::is_after_last_step(time, history);
                let second_before = object
                    .reported
                    .and_then(|it| it.checked_sub(Duration::from_secs(1)).ok());
                let needs_kubelet = |obstacle| {
                    let is_outdated = |time| obstacle == Obstacle::Cluster || !is_fresh(time);
                    match claims_life {
                        Some(true) => {
                            *has == Judgement::True && is_outdated(second_before)
                                || may_have_it_unseen
                        }
                        Some(false) => {
                            *has != Judgement::True
                                && (self.at_most.is_some() || is_outdated(second_before))
                        }
                        None => self.wanted.is_about_containers() && is_outdated(object.reported),
                    }
                };
                match kubelet::confirms_pod(*started, machine, topology, history) {
                    Err(silent) if needs_kubelet(silent.obstacle) => silent.judgement(format!(
                        "nobody has heard from {name} on {machine} since {}",
                        history.clock.show(silent.since)
                    )),
                    _ => has.clone(),
                }
            }
        }
    }
}

/// When the pod or any of its containers last started, even if that has ended since.
fn last_started(pod: &Pod) -> Option<Timestamp> {
    let status = pod.status.as_ref()?;
    let states = probe::watch::containers(pod).flat_map(|it| [&it.state, &it.last_state]);
    let starts = states.flatten().filter_map(|state| match &state.running {
        Some(running) => running.started_at.as_ref(),
        None => state.terminated.as_ref()?.started_at.as_ref(),
    });
    starts.chain(&status.start_time).map(|it| it.0).max()
}

/// When kubelet last changed the status of the pod.
fn last_reported(pod: &Pod) -> Option<Timestamp> {
    let changes = pod.managed_fields().iter();
    let by_kubelet = changes.filter(|it| it.manager.as_deref() == Some("kubelet"));
    by_kubelet.filter_map(|it| Some(it.time.as_ref()?.0)).max()
}

/// Checks that the number of matching objects is within the limit.
fn at_most(most: usize, each: impl Iterator<Item = (Judgement, String)>) -> Judgement {
    let possible = each.filter(|(it, _)| !matches!(it, Judgement::False(_)));
    let (certain, unknown): (Vec<_>, Vec<_>) = possible.partition(|(it, _)| *it == Judgement::True);
    if certain.len() > most {
        let names = Vec::from_iter(certain.iter().take(most + 1).map(|(_, name)| name.as_str()));
        return Judgement::False(format!("there are {}: {}", certain.len(), names.join(", ")));
    }
    unknown
        .into_iter()
        .nth(most - certain.len())
        .map_or(Judgement::True, |(doubt, _)| doubt)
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

    /// No more than `count` of the objects with some labels have a condition or a value.
    ///
    /// YAML: `{ object: pods app=job, namespace: shop, has: "jsonpath={.status.phase}=Running", at-most: 1 }`
    pub fn at_most(
        count: u32,
        namespace: impl Into<String>,
        objects: impl Into<String>,
        has: impl Into<String>,
    ) -> Self {
        let mut check = Self::object_in(namespace, objects, has);
        check.0["at-most"] = count.into();
        check
    }
}

#[cfg(test)]
pub(super) mod tests {
    use quorate_model::State;
    use quorate_model::event::{EventKind, Ready};
    use quorate_model::history::Disturbance;

    use super::*;
    use crate::check::tests::story::Story;
    use crate::constructors::tests::assert_documented;

    impl ObjectHas {
        /// Judges one list of pods.
        fn judge_all(&self, pods: Vec<DynamicObject>, history: &History) -> Judgement {
            self.judge_lists(vec![pods], history)
        }

        fn judge_lists(&self, lists: Vec<Vec<DynamicObject>>, history: &History) -> Judgement {
            let mut readings = ObjectReadings::default();
            for list in lists {
                readings.add(
                    Moment::from_secs(10.0),
                    list.iter().map(|it| self.reading(it, "Pod")).collect(),
                );
            }
            self.conclude(&readings, &crate::check::tests::story::topology(), history)
        }
    }

    #[test]
    fn a_pod_that_is_deleted_by_force_counts_until_its_kubelet_is_back() {
        for (ready, renewed, counts) in [
            (Ready::Unknown, 1.0, Some(true)),
            (Ready::Unknown, 11.0, Some(false)),
            (Ready::True, 9.0, None),
            (Ready::True, 11.0, Some(false)),
        ] {
            let mut history = History::default();
            let node = history.nodes.entry("a".to_owned()).or_default();
            node.turns.push((Moment::from_secs(5.0), ready));
            node.ready = if renewed > 5.0 { Ready::True } else { ready };
            node.renewals
                .push((Moment::from_secs(renewed), Timestamp::UNIX_EPOCH));
            let lists = vec![vec![pod("a", "Running", 1)], vec![pod("b", "Running", 1)]];
            let problem = "there are 2: pods/b, pods/a (deleted, but still on a)".to_owned();
            let judged = running(1).judge_lists(lists, &history);
            match counts {
                Some(counts) => assert_eq!(judged, Judgement::unless(counts.then_some(problem))),
                None => assert!(matches!(judged, Judgement::Unknown(_)), "{judged:?}"),
            }
        }
    }

    /// The watch has reported these names, UIDs and phases of pods on `a`, which is cut off.
    fn behind_partition(reports: &[(&str, &str, &str)]) -> History {
        let mut story = Story::default().node(5.0, "a", Ready::Unknown);
        for (name, uid, phase) in reports {
            let pod = json!({
                "owner": "db", "pod": format!("shop/{name}"), "uid": uid, "node": "a",
                "phase": phase, "ready": false, "terminating": false,
            });
            story = story.add(11.0, EventKind::Pod(serde_json::from_value(pod).unwrap()));
        }
        story.0
    }

    #[test]
    fn a_deleted_pod_counts_unless_its_kubelet_has_reported_its_end() {
        for (last_phase, counts) in [("Running", true), ("Succeeded", false)] {
            let history = behind_partition(&[
                ("a", "a", last_phase),
                ("a", "a", "absent"),
                ("a", "successor", "Pending"),
            ]);
            let lists = vec![vec![pod("a", "Running", 1)], vec![]];
            let judged = running(0).judge_lists(lists, &history);
            assert_eq!(judged != Judgement::True, counts, "{last_phase}");
        }
    }

    #[test]
    fn a_deleted_pod_does_not_count_if_the_last_list_shows_that_it_had_other_labels() {
        let history = behind_partition(&[("a", "a", "Running"), ("replica", "replica", "absent")]);
        let judged = running(1).judge_all(vec![pod("a", "Running", 1)], &history);
        assert_eq!(judged, Judgement::True);
    }

    #[test]
    fn the_pod_of_a_silent_kubelet_may_be_unready() {
        let pods = vec![pod("a", "Running", 1)];
        let judged = limit(0, "condition=Ready=False").judge_all(pods, &behind_partition(&[]));
        assert!(matches!(judged, Judgement::Unknown(_)), "{judged:?}");
    }

    #[test]
    fn the_pod_of_a_silent_kubelet_may_be_ready_unless_it_has_ended() {
        for (phase, is_known) in [("Pending", false), ("Running", false), ("Failed", true)] {
            let history = behind_partition(&[("a", "a", phase)]);
            let judged = limit(0, "condition=Ready").judge_all(vec![pod("a", phase, 1)], &history);
            assert_eq!(judged == Judgement::True, is_known, "{phase}: {judged:?}");
        }
    }

    #[test]
    fn pods_on_a_machine_that_is_off_or_paused_are_not_all_running() {
        let all_run = ObjectHas {
            at_most: None,
            ..running(0)
        };
        for state in [State::Stopped, State::Paused] {
            let mut history = History::default();
            history.machines.insert("a".to_owned(), state);
            let judged = all_run.judge_all(vec![pod("a", "Running", 1)], &history);
            assert!(matches!(judged, Judgement::False(_)), "{state}");
        }
    }

    #[test]
    fn a_paused_pod_is_not_ready_although_the_api_has_never_said_so() {
        let mut history = History::default();
        history.machines.insert("a".to_owned(), State::Paused);
        history.machines.insert("b".to_owned(), State::Paused);
        let pods = vec![pod("a", "Running", 1), pod("b", "Running", 1)];
        let judged = limit(1, "condition=Ready=False").judge_all(pods, &history);
        assert!(matches!(judged, Judgement::False(_)), "{judged:?}");
    }

    #[test]
    fn no_object_at_all_has_nothing_but_is_gone() {
        for (wanted, problem) in [
            ("delete", None),
            ("create", Some("the API has no pods app=db in shop")),
            (
                "condition=Ready",
                Some("the API has no pods app=db in shop"),
            ),
        ] {
            let (kind, which) = parse("pods app=db").unwrap();
            let check = ObjectHas {
                kind,
                which,
                namespace: "shop".to_owned(),
                wanted: WaitCondition::parse(wanted).unwrap(),
                at_most: None,
                discovered: Mutex::default(),
            };
            let expected = Judgement::unless(problem.map(str::to_owned));
            assert_eq!(check.judge_all(vec![], &History::default()), expected);
        }
    }

    #[test]
    fn constructors_equal_their_yaml() {
        let values = [
            constructors::Check::object("deployment/web", "condition=Available"),
            constructors::Check::object_in("shop", "pods app=db", "delete"),
            constructors::Check::at_most(
                1,
                "shop",
                "pods app=job",
                "jsonpath={.status.phase}=Running",
            ),
        ];
        assert_documented(include_str!("object.rs"), &values);
    }

    #[test]
    fn an_object_that_nobody_can_judge_matters_only_if_it_could_be_one_too_many() {
        let unknown = || Judgement::unknown(Obstacle::Cluster, "outdated");
        for (objects, expected) in [
            ("", Judgement::True),
            ("ynn", Judgement::True),
            ("?n", Judgement::True),
            ("y?", unknown()),
            ("y?y", Judgement::False("there are 2: y, y".to_owned())),
        ] {
            let each = objects.chars().map(|it| match it {
                '?' => unknown(),
                _ => Judgement::unless((it == 'n').then(String::new)),
            });
            assert_eq!(
                at_most(1, each.zip(objects.chars().map(String::from))),
                expected,
                "{objects}"
            );
        }
    }

    pub(in crate::check) fn pods_with(wanted: &str) -> Check {
        Check::new(ObjectHas {
            at_most: None,
            ..limit(0, wanted)
        })
    }

    const RUNNING: &str = "jsonpath={.status.phase}=Running";

    fn running(at_most: u32) -> ObjectHas {
        limit(at_most, RUNNING)
    }

    fn limit(at_most: u32, wanted: &str) -> ObjectHas {
        let (kind, which) = parse("pods app=job").unwrap();
        ObjectHas {
            kind,
            which,
            namespace: "shop".to_owned(),
            wanted: WaitCondition::parse(wanted).unwrap(),
            at_most: Some(at_most),
            discovered: Mutex::default(),
        }
    }

    /// A pod whose container started at midnight.
    fn pod(node: &str, phase: &str, generation: u32) -> DynamicObject {
        let container = json!({ "state": { "running": { "startedAt": "2026-01-01T00:00:00Z" } } });
        serde_json::from_value(json!({
            "metadata": { "name": node, "uid": node, "generation": generation },
            "spec": { "nodeName": node },
            "status": { "phase": phase, "observedGeneration": 1, "containerStatuses": [container] },
        }))
        .unwrap()
    }

    /// The machine `a` has booted at this time.
    fn after_boot(time: &str) -> History {
        let wall = time.parse().unwrap();
        let booted = Some(wall);
        let mut history = History::default();
        history
            .disturbed
            .insert("a".to_owned(), Disturbance { wall, booted });
        history
    }

    /// Whether a pod of the machine `a` counts, after a boot one minute past midnight.
    fn counts(pod: &DynamicObject, wanted: &str) -> bool {
        let history = after_boot("2026-01-01T00:01:00Z");
        limit(0, wanted).judge_all(vec![pod.clone()], &history) != Judgement::True
    }

    #[test]
    fn a_deleted_pod_counts_unless_its_machine_has_booted_since_it_started() {
        let check = running(1);
        for (booted, holds) in [
            ("2025-12-31T23:59:00Z", false),
            ("2026-01-01T00:01:00Z", true),
        ] {
            let history = after_boot(booted);
            let mut without_containers = pod("a", "Running", 1);
            without_containers.data["status"] =
                json!({ "phase": "Running", "startTime": "2026-01-01T00:00:00Z" });
            for first in [pod("a", "Running", 2), without_containers] {
                let pods = vec![first, pod("b", "Running", 1)];
                let problem = (!holds).then(|| "there are 2: pods/a, pods/b".to_owned());
                assert_eq!(check.judge_all(pods, &history), Judgement::unless(problem));
            }
        }
    }

    #[test]
    fn a_pod_counts_again_once_any_of_its_containers_has_started() {
        let since = json!({ "startedAt": "2026-01-01T00:02:00Z" });
        for (containers, container) in [
            (
                "initContainerStatuses",
                json!({ "state": { "running": since } }),
            ),
            (
                "containerStatuses",
                json!({ "state": { "terminated": since } }),
            ),
            (
                "containerStatuses",
                json!({ "lastState": { "terminated": since } }),
            ),
        ] {
            let mut pod = pod("a", "Running", 1);
            pod.data["status"]["startTime"] = json!("2026-01-01T00:00:00Z");
            pod.data["status"][containers] = json!([container]);
            assert!(counts(&pod, RUNNING), "{container}");
        }
    }

    #[test]
    fn a_dead_pod_counts_for_everything_but_running_and_being_ready() {
        let mut pod = pod("a", "Running", 1);
        pod.data["status"]["containerStatuses"][0]["ready"] = json!(true);
        pod.data["status"]["conditions"] = json!([
            { "type": "Ready", "status": "True" },
            { "type": "ContainersReady", "status": "True" },
            { "type": "DisruptionTarget", "status": "True" },
        ]);
        for wanted in [
            "create",
            "condition=Ready=False",
            "condition=DisruptionTarget",
            "jsonpath={.spec.nodeName}=a",
        ] {
            assert!(counts(&pod, wanted), "{wanted}");
        }
        for wanted in [
            RUNNING,
            "condition=Ready",
            "condition=ContainersReady",
            "jsonpath={.status.containerStatuses[0].ready}=true",
            "jsonpath={.status.containerStatuses[0].state.running.startedAt}",
        ] {
            assert!(!counts(&pod, wanted), "{wanted}");
        }
    }

    #[test]
    fn a_pod_that_died_in_an_init_container_is_pending_and_runs_nothing() {
        let mut pod = pod("a", "Pending", 1);
        let status = &mut pod.data["status"];
        status["initContainerStatuses"] = status["containerStatuses"].take();
        assert!(counts(&pod, "jsonpath={.status.phase}=Pending"));
        let runs = "jsonpath={.status.initContainerStatuses[0].state.running.startedAt}";
        assert!(!counts(&pod, runs));
    }

    #[test]
    fn a_finished_pod_keeps_its_phase_when_its_machine_dies() {
        for phase in ["Succeeded", "Failed"] {
            let wanted = format!("jsonpath={{.status.phase}}={phase}");
            assert!(counts(&pod("a", phase, 1), &wanted), "{phase}");
        }
    }

    #[test]
    fn a_dead_pod_shows_that_the_check_is_spelled_right() {
        let history = after_boot("2026-01-01T00:01:00Z");
        for most in [0, 1] {
            let pods = vec![pod("a", "Running", 1)];
            assert_eq!(running(most).judge_all(pods, &history), Judgement::True);
        }
    }

    #[test]
    fn a_count_proves_nothing_until_an_object_has_matched() {
        for (most, phase) in [(1, "Running"), (0, "Pending")] {
            let check = running(most);
            let judge = |pods| check.judge_all(pods, &History::default());
            assert!(matches!(judge(vec![]), Judgement::Unknown(_)));
            assert_eq!(judge(vec![pod("a", phase, 1)]), Judgement::True);
            let lists = vec![vec![pod("a", phase, 1)], vec![]];
            assert_eq!(
                check.judge_lists(lists, &History::default()),
                Judgement::True
            );
        }
    }

    pub(in crate::check) fn ready_pods(at_most: Option<u32>) -> Check {
        Check::new(ObjectHas {
            at_most,
            namespace: DEFAULT_NAMESPACE.to_owned(),
            ..limit(0, "condition=Ready")
        })
    }
}
