//! What the module of a check says about it.

use std::any::Any;
use std::fmt::Debug;
use std::rc::Rc;
use std::sync::Arc;

use async_trait::async_trait;
use quorate_model::event::Test;
use quorate_model::history::{History, LastSeen};
use quorate_model::{
    App, Cluster, Evaluation, MachineName, Moment, Obstacle, Role, Symptom, Target, Unknown,
};
use quorate_observers::client::Application;
use quorate_observers::probe::Observers;
use quorate_remote::access::Access;
use quorate_remote::fleet::Fleet;
use quorate_remote::process::Command;
use serde_json::Value as Json;
use tokio_util::sync::CancellationToken;

use super::observations;

/// All that is particular to a check.
#[async_trait(?Send)]
pub trait Definition: Any + Debug + Send + Sync {
    /// What it says and needs.
    fn spec(&self) -> CheckSpec<'_>;

    /// Judges the check by what the observers have seen. Only what was seen since `since` counts as
    /// current. Without this, the latest test decides. It is called only when the `watches` in its
    /// spec are current, and `on` selects a machine.
    ///
    /// Get all observations through [`observations`]. It fails with a doubt if they do not count.
    fn evaluate(
        &self,
        _: &Cluster,
        history: &History,
        since: Moment,
    ) -> Result<Evaluation, Unknown> {
        latest_test(&self.spec(), history, since)
    }

    /// Tests the cluster, if its spec has a `test`. This is repeated as long as a step or an
    /// invariant needs it. An error of the test itself is never [`Evaluation::False`].
    async fn test(&self, _: &TestContext<'_>) -> TestOutcome {
        (
            Evaluation::unknown(Obstacle::Quorate, "this check has no test"),
            Json::Null,
        )
    }
}

/// The result of a test, and what it found, for the event log.
pub type TestOutcome = (Evaluation, Json);

/// What is known about a check without a cluster.
#[derive(Default)]
pub struct CheckSpec<'a> {
    /// What it says, for example `all nodes Ready`.
    pub description: String,
    /// The problem that exists if the check is false. `workload` and `apps` need not be repeated here.
    pub(crate) symptom: Symptom,
    /// Its opposite, where `not` before these words would be a double negative.
    pub(crate) negated: Option<&'static str>,
    /// The machines that it names. Without them, it is about all machines that matter.
    pub on: Option<&'a Target>,
    /// The roles that the machines in `on` may have.
    pub roles: &'static [Role],
    /// Whether it uses the API through the load balancer, so that `hold` must wait for the API
    /// requests in flight.
    pub uses_api: bool,
    /// What it needs to make sense.
    pub requires: Option<Requirement<'a>>,
    /// The kind and the name of the workload that it is about.
    pub workload: Option<(&'static str, &'a str)>,
    /// The watches that it relies on. Its result is unknown until each has listed all objects
    /// since the step began.
    pub watches: &'static [&'static str],
    /// What to write instead in `always`, if it makes sense only in a step.
    pub(crate) instead_of_always: Option<&'static str>,
    /// The ID of its own test, if the observers do not see enough: its key in scenarios, then a space
    /// and all its parameters. Checks with the same ID share their results.
    pub test: Option<String>,
    /// Whether that test must begin again after each fault.
    pub is_outdated_by_faults: bool,
    /// Whether its evidence is writes to an application, which may hang until their timeout.
    pub awaits_writes: bool,
    /// The clients that must be started for it.
    pub apps: &'a [App],
}

/// What a check needs of the cluster or of earlier steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Requirement<'a> {
    /// An earlier fault, which gives this lease a reason to move.
    EarlierFault(&'a str),
    /// At least two nodes.
    TwoNodes,
    /// A balancer that spreads the requests of this host.
    Balancing,
    /// A virtual address.
    VirtualIp,
    /// The cluster's DNS.
    Dns,
}

impl CheckSpec<'_> {
    /// A check with this description, whose failure has this symptom.
    pub(super) fn new(symptom: impl Into<Symptom>, description: impl Into<String>) -> Self {
        Self {
            description: description.into(),
            symptom: symptom.into(),
            ..Self::default()
        }
    }

    /// The most recent test of this check, however old it is.
    pub(super) fn last_test<'h>(&self, history: &'h History) -> Option<&'h LastSeen<Test>> {
        history.tests.get(self.test.as_ref()?)
    }
}

/// Prepares Bash commands of the user's for a machine or for this host, as those of `run`.
pub(crate) type Shell<'a> = dyn Fn(&str, Option<&MachineName>) -> Result<Command, String> + 'a;

/// What tests can use.
pub struct TestContext<'a> {
    /// The cluster.
    pub cluster: &'a Cluster,
    /// The machines.
    pub fleet: &'a Arc<Fleet>,
    /// The credentials of the cluster.
    pub access: &'a Access,
    /// Its observers.
    pub observers: &'a Observers,
    /// The applications that have clients.
    pub applications: &'a [Rc<Application>],
    /// Runs the user's commands.
    pub shell: &'a Shell<'a>,
    /// What was known when the test began.
    pub history: History,
    /// Ends the test early.
    pub cancel: &'a CancellationToken,
}

/// The result of the latest test of a check, if the test began after `since`.
pub(super) fn latest_test(
    check: &CheckSpec<'_>,
    history: &History,
    since: Moment,
) -> Result<Evaluation, Unknown> {
    let test = check.last_test(history).filter(|test| test.began >= since);
    observations::latest(
        &format!("`{}`", check.description),
        test,
        observations::SLOW_OBSERVATION_AGE,
        history,
        since,
    )
    .map(|test| match test.evaluation.clone() {
        Evaluation::Unknown(unknown) if unknown.since.is_none() => {
            unknown.since(test.last_evidence).into()
        }
        answer => answer,
    })
}

/// What to do with an invariant that makes sense only after something has happened.
pub(super) const IN_A_STEP: &str = "move it into a step with `expect` or `hold`";

/// The machines that a target currently selects, or all nodes if there is no target.
pub(super) fn targeted<'a>(
    target: Option<&'a Target>,
    cluster: &'a Cluster,
    history: &'a History,
) -> Vec<&'a str> {
    match target {
        None => cluster
            .nodes()
            .map(|machine| machine.name.as_str())
            .collect(),
        Some(Target::Machines(machines)) => machines.iter().map(MachineName::as_str).collect(),
        Some(Target::Selector { .. }) => history.chosen(None).iter().map(String::as_str).collect(),
        Some(Target::Chosen(name)) => history
            .chosen(name.as_deref())
            .iter()
            .map(String::as_str)
            .collect(),
        Some(Target::Except(except)) => {
            let without = targeted(Some(&except.without), cluster, history);
            if without.is_empty() {
                // No step has made that choice yet.
                return Vec::new();
            }
            except.rest(&without).map(MachineName::as_str).collect()
        }
    }
}
