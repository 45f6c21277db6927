//! Whether pods can use the cluster's DNS.

use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use quorate_model::{Judgement, MachineName, Obstacle};
use quorate_observe::probe::pod::{SCRIPT, attempt, doubt};
use quorate_syntax::table::{Field, Words};
use serde_json::json;

use super::definition::{CheckSpec, Definition, TestContext, Tested};
use super::key::Key;
use super::statement::Check;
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
pub struct DnsResolves;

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
        let lookups = join_all(running.iter().map(|it| look_up(it, context))).await;
        let machines: Vec<_> = running.iter().map(|it| it.as_str()).collect();
        (Judgement::all(lookups), json!({ "machines": machines }))
    }
}

/// Looks up a Service in Quorate's pod on this machine.
async fn look_up(machine: &MachineName, context: &TestContext<'_>) -> Judgement {
    let session = match context.fleet.ssh(machine) {
        Ok(session) => session,
        Err(error) => return Judgement::unknown(Obstacle::Quorate, error.to_string()),
    };
    let script = session
        .script(SCRIPT, &["send", SERVICE, "0", &LOOKUPS.to_string()])
        .label("from-pod.sh");
    match script
        .deadline(context.fleet.timeout(TIMEOUT))
        .run_async(context.cancel)
        .await
    {
        Ok(output) => judge_lookups(machine, &output.stdout),
        Err(error) => doubt(machine, &error).into(),
    }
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
        use crate::written::Check;
        use crate::written::tests::assert_documented;

        let values = [Check::dns_resolves()];
        assert_documented(include_str!("dns.rs"), &values);
    }
}
