//! The health check, which verifies that the cluster works before the first step and again after
//! the last one.

use std::time::Duration;

use futures::FutureExt;
use futures::future::{join, join_all, try_join, try_join_all};
use quorate_model::StepTarget;
use quorate_model::event::Phase;
use quorate_model::record::Span;
use quorate_model::text::format_duration;
use quorate_model::timeouts::timeout_multiplier;
use quorate_steps::check::{
    ApiIs, Check, ClusterWorking, ControllersWorking, EtcdIs, NodesAre, VirtualIpHeld,
};

use crate::failure::{Failure, Result, end_span, run_error};
use crate::{Engine, Inspection};

/// The timeout for each part of the health check.
const TIMEOUT: Duration = Duration::from_secs(180);
/// The timeout for the initial check of an existing cluster, which should already be healthy.
const TIMEOUT_EXISTING: Duration = Duration::from_secs(60);
/// The timeout for pods after the last step. If a container failed to start during an API outage,
/// the kubelet backs off for up to five minutes.
const TIMEOUT_PODS: Duration = Duration::from_secs(360);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Waits for the cluster to become healthy.
///
/// An unhealthy cluster gives the verdict `error` before the first step, because nothing has been
/// tested yet. After the last step ([`Phase::Scenario`]), the verdict is `failed`.
pub(super) async fn check(engine: &Engine<'_>, phase: Phase) -> Result<()> {
    let health = HealthCheck { engine, phase };
    let (clocks, inspections) = engine
        .inspector
        .inspections()
        .await
        .into_iter()
        .partition(|inspection| *inspection == Inspection::Clocks);
    let basics = health.check_basics(clocks);
    let details = health.check_details(inspections);
    if phase == Phase::Scenario {
        basics.await?;
        details.await?;
    } else {
        // No fault has been injected yet, so run both groups concurrently. A failed basic check
        // still takes precedence, because it is the likelier root cause.
        let ((), details) = try_join(basics, details.map(Ok)).await?;
        details?;
        engine.inspector.start_observer_pods().await?;
    }
    health
        .expect("check that the cluster works", &Check::new(ClusterWorking))
        .await
}

struct HealthCheck<'a> {
    engine: &'a Engine<'a>,
    phase: Phase,
}

impl HealthCheck<'_> {
    async fn check_basics(&self, clocks: Vec<Inspection>) -> Result<()> {
        let cluster = &self.engine.scenario.cluster;
        let members = cluster.members().count();
        let etcd = ("check etcd", Check::new(EtcdIs::Healthy { members }));
        let mut checks = Vec::from_iter(cluster.observes_etcd().then_some(etcd));
        checks.extend([
            ("check the API", Check::new(ApiIs::Reachable)),
            ("check the nodes", Check::new(NodesAre::ALL_READY)),
            ("check the controllers", Check::new(ControllersWorking)),
        ]);
        // An etcd failure also fails the node and controller checks. Let every check finish, and
        // report the first failure in list order, which puts causes before effects.
        let (clocks, checks) = join(
            join_all(clocks.into_iter().map(|clocks| self.inspect_once(clocks))),
            join_all(
                checks
                    .iter()
                    .map(|(title, check)| self.expect(title, check)),
            ),
        )
        .await;
        clocks.into_iter().chain(checks).collect()
    }

    async fn check_details(&self, inspections: Vec<Inspection>) -> Result<()> {
        let cluster = &self.engine.scenario.cluster;
        let network = quorate_steps::check::network_checks(cluster).into_iter();
        let mut checks: Vec<_> = network
            .map(|check| ("check the network plugin", check))
            .collect();
        checks.extend(
            self.api_servers_check()
                .map(|check| ("check the API servers", check)),
        );
        // In an existing cluster, a machine that is not in the cluster file may hold the virtual
        // IP.
        if cluster.disposable && cluster.virtual_ip.is_some() {
            checks.push(("check the virtual IP", Check::new(VirtualIpHeld)));
        }
        try_join(
            try_join_all(
                inspections
                    .into_iter()
                    .map(|inspection| self.inspect(inspection)),
            ),
            try_join_all(
                checks
                    .iter()
                    .map(|(title, check)| self.expect(title, check)),
            ),
        )
        .await
        .map(drop)
    }

    /// Returns a check that every API server is ready. Node status is not enough: a node stays
    /// Ready while its API server shuts down. In an existing cluster, servers that Quorate has
    /// never reached are skipped.
    fn api_servers_check(&self) -> Option<Check> {
        let cluster = &self.engine.scenario.cluster;
        let known = &self.engine.monitor.history().reachable_api_servers;
        let masters = cluster.masters().map(|master| master.name.clone());
        let masters =
            Vec::from_iter(masters.filter(|name| cluster.disposable || known.contains(name)));
        (!masters.is_empty()).then(|| {
            let on = StepTarget::Machines(masters);
            Check::new(ApiIs::Ready { on, ready: true })
        })
    }

    fn span(&self, title: &str) -> Span {
        self.engine.recorder.span(self.phase, title)
    }

    fn end_span(&self, span: &Span, result: Result<()>) -> Result<()> {
        let result = result.map_err(|failure| match (self.phase, failure) {
            (Phase::Scenario, failure) => {
                failure.map_reason(|reason| format!("after the last step: {reason}"))
            }
            (_, Failure::Step(mismatch)) => Failure::InitiallyUnhealthy(
                mismatch.map(|reason| format!("the cluster is unhealthy: {reason}")),
            ),
            (_, failure) => failure,
        });
        end_span(span, result)
    }

    fn timeout(&self) -> Duration {
        let is_existing = self.phase == Phase::BringUp && !self.engine.scenario.cluster.disposable;
        if is_existing {
            TIMEOUT_EXISTING
        } else {
            TIMEOUT
        }
    }

    async fn expect(&self, title: &str, check: &Check) -> Result<()> {
        let span = self.span(title);
        let result = self.engine.expect(check, self.timeout(), &span).await;
        self.end_span(
            &span,
            result.map_err(|failure| {
                failure.map_reason(|reason| format!("expected {check}: {reason}"))
            }),
        )
    }

    async fn inspect_once(&self, inspection: Inspection) -> Result<()> {
        let span = self.span(inspection.title());
        let result = self.engine.inspector.inspect(inspection).await;
        self.end_span(
            &span,
            result.map_err(|failure| failure.with_symptom(inspection.symptom())),
        )
    }

    /// Retries an inspection until it passes or times out. The last attempt determines whether the
    /// verdict is `failed` or `error`.
    async fn inspect(&self, inspection: Inspection) -> Result<()> {
        let limit = match (self.phase, inspection) {
            (Phase::Scenario, Inspection::Dns | Inspection::Workload) => TIMEOUT_PODS,
            _ => self.timeout(),
        };
        let limit = limit * timeout_multiplier();
        let span = self.span(inspection.title());
        let mut last_failure = run_error("no response");
        let attempts = async {
            while let Err(failure) = self.engine.inspector.inspect(inspection).await {
                if failure != last_failure {
                    span.progress(failure.reason());
                }
                last_failure = failure;
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        };
        let result = match self
            .engine
            .cancel
            .run_until_cancelled(tokio::time::timeout(limit, attempts))
            .await
        {
            Some(Ok(())) => Ok(()),
            Some(Err(_)) => {
                Err(last_failure
                    .with_symptom(inspection.symptom())
                    .map_reason(|reason| {
                        format!("still failing after {}: {reason}", format_duration(limit))
                    }))
            }
            None => Err(Failure::Interrupted),
        };
        self.end_span(&span, result)
    }
}
