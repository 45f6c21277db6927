//! The gate: proves that the cluster is healthy, before the first step and again after the last one.

use std::time::Duration;

use futures::future::{join_all, join5, try_join5};
use k8s_openapi::api::apps::v1::Deployment;
use kube::Api;
use tokio_util::sync::CancellationToken;

use super::demand::test;
use super::engine::{Engine, Task};
use super::failure::{Failure, Result, broken, end};
use crate::check::Check;
use crate::check::{ApiIs, EtcdIs, Judgement, Node};
use crate::event::Phase;
use crate::machine::Fleet;
use crate::machine::capability::Capability;
use crate::model::{Keeper, Machine, Service, Topology};
use crate::probe::Observers;
use crate::process::ProcessError;
use crate::record::Span;
use crate::scenario::format_duration;

/// The time limit for each part of the gate.
const LIMIT: Duration = Duration::from_secs(180);
/// The same for a cluster that somebody else built: it should be healthy already.
const LIMIT_ATTACHED: Duration = Duration::from_secs(60);
/// The time limit for one script on a machine. The scripts themselves give up after 100 s.
const SCRIPT: Duration = Duration::from_secs(120);
/// How far the clock of a machine may be off. Certificates, leases and the order of logs tolerate this.
const SKEW: Duration = Duration::from_secs(5);
/// The pause before a failed attempt is repeated.
const PAUSE: Duration = Duration::from_millis(500);

/// Waits until the cluster is healthy.
///
/// If the cluster is unhealthy before the first step, the run is broken, because the scenario has not done anything yet. After
/// the last step ([`Phase::Scenario`]), the run has failed.
pub(super) async fn pass(engine: &Engine, observers: &Observers, phase: Phase) -> Result<()> {
    let gate = Gate { engine, observers, phase };
    let topology = &engine.scenario.topology;
    let members = topology.members().count();
    // The nodes and controllers of a cluster also fail when its etcd does. So all checks end, and the cause comes first.
    let (clocks, etcd, api, nodes, controllers) = join5(
        gate.clocks(),
        gate.expect("check etcd", &Check::Etcd(EtcdIs::Healthy { members })),
        gate.expect("check the API", &Check::Api(ApiIs::Reachable)),
        gate.expect("check the nodes", &Check::Node(Node::ALL_READY)),
        gate.expect("check the controllers", &Check::ControllersWorking),
    )
    .await;
    clocks.and(etcd).and(api).and(nodes).and(controllers)?;
    let control_planes = gate.retry("check the control planes", || async {
        let pods = topology.machines.values().map(|machine| (machine, static_pods(topology, machine)));
        let pods = pods.filter(|(_, pods)| !pods.is_empty());
        let script = ("control-plane.sh", include_str!("control-plane.sh"));
        join_all(pods.map(|(machine, pods)| run(&engine.fleet, machine, script, pods))).await.into_iter().collect()
    });
    let peers = gate.retry("check the connections of etcd", || async {
        let script = ("peers.sh", include_str!("peers.sh"));
        let members = topology.members().map(|machine| run(&engine.fleet, machine, script, Vec::new()));
        join_all(members).await.into_iter().collect()
    });
    let expect_if = async |title, check: Option<Check>| match check {
        Some(check) => gate.expect(title, &check).await,
        None => Ok(()),
    };
    let calico = expect_if("check Calico", topology.calico_check());
    // In a cluster that somebody else built, the address may belong to a machine that Quorate does not know.
    let address = topology.recipe().and_then(|recipe| recipe.virtual_address).map(|_| Check::VirtualAddressHeld);
    let address = expect_if("check the virtual address", address);
    try_join5(control_planes, peers, calico, gate.dns(), address).await.map(drop)
}

struct Gate<'a> {
    engine: &'a Engine,
    observers: &'a Observers,
    phase: Phase,
}

impl Gate<'_> {
    fn span(&self, title: &str) -> Span {
        self.engine.recorder.span(self.phase, title)
    }

    fn end(&self, span: &Span, result: Result<()>) -> Result<()> {
        let result = result.map_err(|failure| match (self.phase, failure) {
            (Phase::Scenario, failure) => failure.map(|reason| format!("after the last step: {reason}")),
            (_, Failure::Failed(reason)) => broken(format!("the cluster is unhealthy: {reason}")),
            (_, failure) => failure,
        });
        end(span, result)
    }

    fn limit(&self) -> Duration {
        let is_attached = self.phase == Phase::BringUp && self.engine.scenario.topology.attachment().is_some();
        if is_attached { LIMIT_ATTACHED } else { LIMIT }
    }

    /// Waits for a check.
    async fn expect(&self, title: &str, check: &Check) -> Result<()> {
        let span = self.span(title);
        let task = Task { engine: self.engine, observers: self.observers, span: &span };
        let result = task.wait(check, self.limit()).await;
        self.end(&span, result.map_err(|failure| failure.map(|reason| format!("expected {check}: {reason}"))))
    }

    /// Tries again until an attempt succeeds or the time is up. The last attempt decides whether the run has failed or is broken.
    async fn retry<F: Future<Output = Result<()>>>(&self, title: &str, attempt: impl Fn() -> F) -> Result<()> {
        let limit = self.engine.fleet.timeout(self.limit());
        let span = self.span(title);
        let mut last = broken("no answer");
        let attempts = async {
            while let Err(failure) = attempt().await {
                span.progress(failure.reason());
                last = failure;
                tokio::time::sleep(PAUSE).await;
            }
        };
        let result = match self.engine.cancel.run_until_cancelled(tokio::time::timeout(limit, attempts)).await {
            Some(Ok(())) => Ok(()),
            Some(Err(_)) => Err(last.map(|reason| format!("still failing after {}: {reason}", format_duration(limit)))),
            None => Err(Failure::Interrupted),
        };
        self.end(&span, result)
    }

    /// Waits until the DNS of a cluster that Quorate built works. It has none if CoreDNS could not be downloaded.
    async fn dns(&self) -> Result<()> {
        if self.engine.scenario.topology.attachment().is_some() {
            return Ok(());
        }
        let deployments: Api<Deployment> = Api::namespaced(self.observers.balancer().clone(), "kube-system");
        let works = self.retry("check the DNS", || async {
            let dns = deployments.get_opt("coredns").await;
            let dns = dns.map_err(|error| Failure::Failed(format!("cannot get the Deployment coredns: {error}")))?;
            let Some(dns) = dns else { return Ok(()) };
            let wanted = dns.spec.replicas.unwrap_or(1);
            let ready = dns.status.and_then(|status| status.ready_replicas).unwrap_or_default();
            if ready != wanted {
                return Err(Failure::Failed(format!("{ready} of {wanted} pods of coredns are ready")));
            }
            match test(self.engine, self.observers, &Check::DnsResolves, &self.engine.cancel).await {
                Some(Judgement::NotYet(reason)) => Err(Failure::Failed(reason)),
                _ => Ok(()),
            }
        });
        works.await
    }

    /// Compares the clocks of the machines with the host's, unless they share it.
    async fn clocks(&self) -> Result<()> {
        let Engine { fleet, cancel, .. } = self.engine;
        if !fleet.can(fleet.machines().map(|machine| &machine.name), Capability::OwnClock).await {
            return Ok(());
        }
        let span = self.span("check the clocks");
        let each = fleet.machines().map(|machine| async {
            let clock = fleet.clock(&machine.name, cancel).await.map_err(|error| error.to_string())?;
            span.progress(format!("{}: {clock}", machine.name));
            match clock.is_wrong(SKEW) {
                true => Err(format!("the clock of {} is {clock}", machine.name)),
                false => Ok(()),
            }
        });
        let wrong: Vec<String> = join_all(each).await.into_iter().filter_map(Result::err).collect();
        let result = match wrong.as_slice() {
            _ if cancel.is_cancelled() => Err(Failure::Interrupted),
            [] => Ok(()),
            wrong => Err(broken(wrong.join("; "))),
        };
        self.end(&span, result)
    }
}

/// Runs a script on a machine. Exit code 1 means that the cluster is not healthy.
async fn run(fleet: &Fleet, machine: &Machine, (name, script): (&str, &str), args: Vec<&str>) -> Result<()> {
    let session = fleet.ssh(&machine.name).map_err(broken)?;
    let script = session.script(script, &args).label(name).deadline(fleet.timeout(SCRIPT));
    let ran = script.run_async(&CancellationToken::new()).await;
    ran.map(drop).map_err(|error| {
        let reason = format!("{}: {error}", machine.name);
        match error {
            ProcessError::Status { status, .. } if status.code() == Some(1) => Failure::Failed(reason),
            _ => Failure::Broken(reason),
        }
    })
}

/// The services that a machine runs as static pods.
fn static_pods(topology: &Topology, machine: &Machine) -> Vec<&'static str> {
    let here = |(_, service): &&(&str, Service)| {
        topology.layout.keeper(*service) == Keeper::StaticPod && service.roles(topology.roles()).contains(&machine.role)
    };
    Service::WORDS.iter().filter(here).map(|(name, _)| *name).collect()
}
