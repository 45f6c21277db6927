//! Whether pods reach the pods on other machines over HTTP.

use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use serde_json::json;
use tokio_util::sync::CancellationToken;

use super::{Check, Definition, Facts, Judgement, Key, TestContext, Tested, unless};
use crate::machine::Fleet;
use crate::model::MachineName;
use crate::syntax::name;
use crate::syntax::table::{Field, Words, number, number_schema};

/// The time limit for the script, which waits two seconds for each answer.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The port that the DaemonSet `sh-cgi` listens on.
const PORT: u16 = 8080;

static CONNECTED: Words<()> = Words { what: "`connected`", words: &[("connected", ())] };

pub(super) static KEY: Key = Key {
    fields: &[
        Field::required(
            "pods: connected",
            "All running pods of a DaemonSet reach each other across machines over HTTP",
            || CONNECTED.schema(),
        ),
        Field::required("of: sh-cgi", "Name of the DaemonSet", name::object_schema),
        Field::optional("port: 8080", "Port that the pods listen on. Default: 8080", || number_schema(1, 65_535)),
    ],
    decode: |given, problems| {
        let of = given.object("of", "DaemonSet", problems);
        let port = given.read("port", problems, |node, problems| number(node, 1, 65_535, problems)).unwrap_or(PORT);
        given.word("pods", &CONNECTED, problems)?;
        Some(Check::PodsConnected(PodsConnected { of: of?, port }))
    },
};

/// The pods of a DaemonSet on different machines reach each other.
#[derive(Debug, Clone, PartialEq)]
pub struct PodsConnected {
    /// The DaemonSet: `NAME`, or `NAMESPACE/NAME` outside of `default`.
    pub of: String,
    pub port: u16,
}

/// A pod and the machine that it runs on. Its address is empty while it restarts.
#[derive(Debug, Clone)]
struct PodAddress {
    machine: MachineName,
    address: String,
}

#[async_trait(?Send)]
impl Definition for PodsConnected {
    fn facts(&self) -> Facts<'_> {
        let port = if self.port == PORT { String::new() } else { format!(" on port {}", self.port) };
        let words = format!("the pods of {} connected{port}", self.of);
        Facts { workload: Some(("DaemonSet", self.of.as_str())), always_tested: true, ..Facts::new(words) }
    }

    async fn test(&self, context: &TestContext<'_>) -> Option<Tested> {
        let running = context.history.pods.values().filter(|pod| pod.owner == self.of && pod.phase == "Running");
        let pods = running.filter(|pod| !pod.terminating).filter_map(|pod| {
            let machine = MachineName(pod.node.clone()?);
            let is_known = context.topology.machines.contains_key(&machine);
            is_known.then(|| PodAddress { machine, address: pod.address.clone().unwrap_or_default() })
        });
        let pods: Vec<PodAddress> = pods.collect();
        let failed = failed(context.fleet, self.port, &pods, context.cancel).await;
        let mut machines: Vec<_> = pods.iter().map(|pod| pod.machine.as_str()).collect();
        machines.sort_unstable();
        machines.dedup();
        Some((connected(&self.of, machines.len(), &failed), json!({ "machines": machines })))
    }
}

/// Whether all pods on this many machines reached each other.
fn connected(of: &str, machines: usize, failed: &[String]) -> Judgement {
    if machines < 2 {
        return Judgement::NotYet(format!(
            "{of} needs running pods with an address on two machines, but has them on {machines}"
        ));
    }
    unless(failed)
}

/// Sends a request from each pod to all pods on other machines. Returns a message for each that failed.
async fn failed(fleet: &Fleet, port: u16, pods: &[PodAddress], cancel: &CancellationToken) -> Vec<String> {
    let (tested, restarting): (Vec<_>, Vec<_>) = pods.iter().cloned().partition(|pod| !pod.address.is_empty());
    let mut failed = join_all(tested.iter().map(|pod| reach_from(fleet, port, pod, &tested, cancel))).await.concat();
    failed.extend(restarting.iter().map(|pod| format!("the pod on {} has no address yet", pod.machine)));
    failed
}

async fn reach_from(
    fleet: &Fleet,
    port: u16,
    from: &PodAddress,
    pods: &[PodAddress],
    cancel: &CancellationToken,
) -> Vec<String> {
    let others: Vec<_> = pods.iter().filter(|pod| pod.machine != from.machine).collect();
    let port = port.to_string();
    let mut args = vec![from.address.as_str(), &port];
    args.extend(others.iter().map(|pod| pod.address.as_str()));
    let output = async {
        let session = fleet.ssh(&from.machine).map_err(|error| error.to_string())?;
        let script = session.script(include_str!("reach.sh"), &args).label("reach.sh").deadline(TIMEOUT);
        script.run_async(cancel).await.map_err(|error| error.to_string())
    };
    match output.await {
        Ok(output) => failures(&from.machine, &others, &output.stdout),
        Err(error) => {
            let error = error.lines().next().unwrap_or_default();
            vec![format!("the pod on {} could not send requests: {error}", from.machine)]
        }
    }
}

/// The failures in the output of the script, which has one line for each address with an error or nothing.
fn failures(from: &MachineName, others: &[&PodAddress], output: &str) -> Vec<String> {
    let error = |pod: &PodAddress| {
        let mut lines = output.lines().map(|line| line.split_once(' ').unwrap_or((line, "")));
        lines.find(|(address, _)| *address == pod.address).map_or("no result", |(_, error)| error.trim())
    };
    let failed = others.iter().map(|pod| (pod, error(pod))).filter(|(_, error)| !error.is_empty());
    let message = |(pod, error): (&&PodAddress, &str)| {
        format!("the pod on {from} does not reach the pod on {} ({}): {error}", pod.machine, pod.address)
    };
    failed.map(message).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::{providers, site};
    use crate::record::Recorder;
    use crate::scenario::{LoadOptions, load_topology};

    #[tokio::test]
    async fn a_pod_without_an_address_is_not_left_out() {
        let topology = load_topology(None, &LoadOptions::default()).unwrap();
        let site = site::Site {
            run: "20260102-030405-abcd".into(),
            folder: "/the-run".into(),
            log: "/the-run/logs/vagrant.log".into(),
            network: topology.network,
            vm_box: site::VmBox::default(),
        };
        let docker = providers::by_name("docker").unwrap();
        let fleet = Fleet::built(docker, site, &topology, "/the-sockets".into(), Recorder::unwritten());
        let pods = [PodAddress { machine: MachineName("master2".into()), address: String::new() }];
        let failed = failed(&fleet, 8080, &pods, &CancellationToken::new()).await;
        assert_eq!(failed, ["the pod on master2 has no address yet"]);
    }

    #[test]
    fn pods_are_connected_when_all_pairs_across_machines_are() {
        assert_eq!(connected("sh-cgi", 2, &[]), Judgement::Holds);
        assert_eq!(connected("sh-cgi", 2, &["timed out".to_owned()]), Judgement::NotYet("timed out".to_owned()));
        for machines in [0, 1] {
            assert!(matches!(connected("sh-cgi", machines, &[]), Judgement::NotYet(_)));
        }
    }

    #[test]
    fn pods_that_do_not_reach_each_other_are_named() {
        let pod = |machine: &str, address: &str| PodAddress {
            machine: MachineName(machine.to_owned()),
            address: address.to_owned(),
        };
        let (two, three) = (pod("master2", "10.244.1.5"), pod("master3", "10.244.2.5"));
        let failures = |output| failures(&MachineName("master1".into()), &[&two, &three], output);
        assert_eq!(failures("10.244.2.5 \n10.244.1.5 \n"), Vec::<String>::new());
        assert_eq!(
            failures("10.244.2.5 curl: (28) Connection timed out\n"),
            [
                "the pod on master1 does not reach the pod on master2 (10.244.1.5): no result",
                "the pod on master1 does not reach the pod on master3 (10.244.2.5): curl: (28) Connection timed out",
            ]
        );
    }
}
