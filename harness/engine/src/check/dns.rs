//! Whether pods can use the cluster's DNS.

use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use serde_json::json;

use super::definition::{CheckSpec, Definition, TestContext, Tested};
use super::key::Key;
use super::statement::Check;
use crate::model::{Doubt, Judgement, MachineName, Obstacle};
use crate::probe::pod::{SCRIPT, attempt, doubt};
use crate::syntax::table::{Field, Words};
use crate::written;

/// A Service that every cluster has.
const SERVICE: &str = "kubernetes.default.svc";
/// The number of lookups in a test. Each goes to a random server, and a dead one must not go
/// unnoticed.
const LOOKUPS: usize = 8;
/// The time limit for a test, which waits up to four seconds for each answer.
const TIMEOUT: Duration = Duration::from_secs(12);

static RESOLVES: Words<DnsResolves> = Words {
    what: "`resolves`",
    words: &[("resolves", DnsResolves)],
};

pub(super) static KEY: Key = Key {
    fields: &[Field::required(
        "dns: resolves",
        "Pods on every running node can look up the name of a Service",
        || RESOLVES.schema(),
    )],
    decode: |given, problems| given.word("dns", &RESOLVES, problems).map(Check::new),
};

/// Pods on every running node can look up the name of a Service.
#[derive(Debug, Clone)]
pub(crate) struct DnsResolves;

#[async_trait(?Send)]
impl Definition for DnsResolves {
    fn spec(&self) -> CheckSpec<'_> {
        CheckSpec {
            is_tested: true,
            ..CheckSpec::new("DNS working on all running nodes")
        }
    }

    async fn test(&self, context: &TestContext<'_>) -> Tested {
        let nodes = context.topology.nodes().map(|machine| &machine.name);
        let running: Vec<_> = nodes
            .filter(|machine| context.history.halted(machine.as_str()).is_none())
            .collect();
        if running.is_empty() {
            return (
                Judgement::unknown(Obstacle::Cluster, "no node is running"),
                json!({ "machines": [] }),
            );
        }
        let tested = join_all(
            running
                .into_iter()
                .map(async |it| Some((it.as_str(), look_up(it, context).await?))),
        )
        .await;
        let (machines, lookups): (Vec<_>, Vec<_>) = tested.into_iter().flatten().unzip();
        (resolves(lookups), json!({ "machines": machines }))
    }
}

/// Whether the lookups on all machines succeeded.
fn resolves(lookups: Vec<Judgement>) -> Judgement {
    if lookups.is_empty() {
        return Judgement::unknown(
            Obstacle::TooEarly,
            "no running node has a pod that uses the cluster's DNS",
        );
    }
    Judgement::all(lookups)
}

/// Looks up a Service in a pod on this machine. `None` if the machine has no such pod, and needs
/// none.
async fn look_up(machine: &MachineName, context: &TestContext<'_>) -> Option<Judgement> {
    let session = match context.fleet.ssh(machine) {
        Ok(session) => session,
        Err(error) => return Some(Judgement::unknown(Obstacle::Quorate, error.to_string())),
    };
    let script = session
        .script(SCRIPT, &[SERVICE, &LOOKUPS.to_string()])
        .label("from-pod.sh");
    match script
        .deadline(context.fleet.timeout(TIMEOUT))
        .run_async(context.cancel)
        .await
    {
        Ok(output) => Some(judge_lookups(machine, &output.stdout)),
        Err(error) => {
            // This workload has a pod on every node.
            let on_all = context
                .topology
                .recipe()
                .is_some_and(|recipe| recipe.workload.is_default());
            without_lookups(doubt(machine, &error), on_all)
        }
    }
}

/// The answer for a machine on which the script failed. `None` if it only lacks a pod, and needs
/// none.
fn without_lookups(doubt: Doubt, needs_pod: bool) -> Option<Judgement> {
    (needs_pod || doubt.obstacle == Obstacle::Quorate).then(|| doubt.into())
}

/// Whether all lookups succeeded, from the output of the script.
fn judge_lookups(machine: &MachineName, output: &str) -> Judgement {
    let attempts: Vec<_> = output.lines().filter_map(attempt).collect();
    match attempts.iter().find(|(_, error)| !error.is_empty()) {
        Some((_, error)) => Judgement::False(format!(
            "a pod on {machine} cannot look up {SERVICE}: {error}"
        )),
        None if attempts.len() < LOOKUPS => Judgement::unknown(
            Obstacle::Cluster,
            format!("the pod on {machine} ended during its lookups"),
        ),
        None => Judgement::True,
    }
}

impl written::Check {
    /// Pods on every running node can look up the name of a Service.
    ///
    /// YAML: `dns: resolves`
    pub fn dns_resolves() -> Self {
        Self(json!({ "dns": "resolves" }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_dns_works_when_lookups_on_all_nodes_succeed() {
        assert!(matches!(resolves(Vec::new()), Judgement::Unknown(_)));
        assert_eq!(resolves(vec![Judgement::True]), Judgement::True);
        let failed = Judgement::False("no answer".to_owned());
        assert_eq!(resolves(vec![Judgement::True, failed.clone()]), failed);
    }

    #[test]
    fn a_machine_is_left_out_only_if_it_lacks_a_pod_and_needs_none() {
        let counts = |obstacle, needs_pod| {
            without_lookups(Doubt::new(obstacle, "no lookups"), needs_pod).is_some()
        };
        assert!(!counts(Obstacle::Cluster, false));
        assert!(counts(Obstacle::Cluster, true));
        assert!(counts(Obstacle::Quorate, false));
    }

    #[test]
    fn every_lookup_must_succeed() {
        let lookups = |good, last: &str| {
            judge_lookups(&MachineName("m1".into()), &("\n3 \n".repeat(good) + last))
        };
        assert_eq!(lookups(LOOKUPS, ""), Judgement::True);
        let failed = "a pod on m1 cannot look up kubernetes.default.svc: no answer within 4 s";
        assert_eq!(
            lookups(LOOKUPS - 1, "4001 no answer within 4 s\n"),
            Judgement::False(failed.to_owned())
        );
        for good in [0, LOOKUPS - 1] {
            assert!(
                matches!(lookups(good, ""), Judgement::Unknown(_)),
                "lookups that nobody tried have not failed"
            );
        }
    }

    #[test]
    fn constructors_equal_their_yaml() {
        use crate::scenario::written_tests::assert_documented;
        use crate::written::Check;

        let values = [Check::dns_resolves()];
        assert_documented(include_str!("dns.rs"), &values);
    }
}
