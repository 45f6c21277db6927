//! Whether pods can use the cluster's DNS.

use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use serde_json::json;

use super::{Check, Definition, Facts, Judgement, Key, TestContext, Tested, unless};
use crate::model::{MachineName, Workload};
use crate::probe::pod::{NO_POD, SCRIPT, attempt};
use crate::syntax::table::{Field, Words};

/// A Service that every cluster has.
const SERVICE: &str = "kubernetes.default.svc";
/// The number of lookups in a test. Each goes to a random server, and a dead one must not go unnoticed.
const LOOKUPS: usize = 8;
/// The time limit for a test, which waits up to four seconds for each answer.
const TIMEOUT: Duration = Duration::from_secs(12);

static RESOLVES: Words<Check> = Words { what: "`resolves`", words: &[("resolves", Check::DnsResolves)] };

pub(super) static KEY: Key = Key {
    fields: &[Field::required("dns: resolves", "Pods on every running node can look up the name of a Service", || {
        RESOLVES.schema()
    })],
    decode: |given, problems| given.word("dns", &RESOLVES, problems),
};

pub(super) struct Resolves;

#[async_trait(?Send)]
impl Definition for Resolves {
    fn facts(&self) -> Facts<'_> {
        Facts { always_tested: true, ..Facts::new("DNS working on all running nodes") }
    }

    async fn test(&self, context: &TestContext<'_>) -> Option<Tested> {
        let nodes = context.topology.nodes().map(|machine| &machine.name).filter(|machine| context.runs(machine));
        let tested = join_all(nodes.map(|machine| look_up(machine, context))).await;
        let (machines, errors): (Vec<_>, Vec<_>) = tested.into_iter().flatten().unzip();
        let failed: Vec<String> = errors.into_iter().flatten().collect();
        Some((resolves(machines.len(), &failed), json!({ "machines": machines })))
    }
}

/// Whether the lookups on this many machines succeeded.
fn resolves(machines: usize, failed: &[String]) -> Judgement {
    match machines {
        0 => Judgement::Unknown("no running node has a pod that uses the cluster's DNS".into()),
        _ => unless(failed),
    }
}

/// Looks up a Service in a pod on this machine, and returns why that failed, if it did. `None` if there is no such pod.
async fn look_up(machine: &MachineName, context: &TestContext<'_>) -> Option<(String, Option<String>)> {
    // This workload has a pod on every node.
    let on_all = context.topology.recipe().is_some_and(|recipe| matches!(recipe.workload, Workload::ShCgi));
    let output = async {
        let session = context.fleet.ssh(machine).map_err(|error| Some(error.to_string()))?;
        let script = session.script(SCRIPT, &[SERVICE, &LOOKUPS.to_string()]);
        let ran = script.label("from-pod.sh").deadline(TIMEOUT).run_async(context.cancel).await;
        ran.map_err(|error| match error.tail().last() {
            Some(reason) if reason.starts_with(NO_POD) => on_all.then(|| reason.clone()),
            _ => error.to_string().lines().next().map(str::to_owned),
        })
    };
    let error = match output.await {
        Ok(output) => failure(&output.stdout),
        Err(None) => return None,
        Err(error) => error,
    };
    Some((machine.to_string(), error.map(|error| format!("a pod on {machine} cannot look up {SERVICE}: {error}"))))
}

/// Why not all lookups succeeded, from the output of the script.
fn failure(output: &str) -> Option<String> {
    let attempts: Vec<_> = output.lines().filter_map(attempt).collect();
    let failed = attempts.iter().find(|(_, error)| !error.is_empty()).map(|(_, error)| (*error).to_owned());
    failed.or_else(|| (attempts.len() < LOOKUPS).then(|| "the pod ended".to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_dns_works_when_lookups_on_all_nodes_succeed() {
        assert!(matches!(resolves(0, &[]), Judgement::Unknown(_)));
        assert_eq!(resolves(1, &[]), Judgement::Holds);
        assert_eq!(resolves(1, &["no answer".to_owned()]), Judgement::NotYet("no answer".to_owned()));
    }

    #[test]
    fn every_lookup_must_succeed() {
        let lookups = |good, last: &str| failure(&("\n3 \n".repeat(good) + last));
        assert_eq!(lookups(LOOKUPS, ""), None);
        assert_eq!(lookups(LOOKUPS - 1, "4001 no answer within 4 s\n").unwrap(), "no answer within 4 s");
        assert_eq!(lookups(LOOKUPS - 1, "").unwrap(), "the pod ended");
        assert!(lookups(0, "").is_some());
    }
}
