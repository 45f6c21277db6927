//! [`Test`], the builder for a failover test, and the code that connects a test to the engine.

use std::collections::BTreeMap;
use std::panic::Location;
use std::path::PathBuf;

use quorate_engine::TestRequest;
use quorate_engine::scenario::{DeclaredClients, DeclaredJourney, Fragment, TestDeclaration};
use quorate_observers::probe::journey::{JourneyClosure, Visit, VisitResult};
use quorate_runner::{Link, Ready};
use quorate_steps::constructors::{Clients, Fault, Invariant, Load, Procedure, kind};
use tokio::sync::{mpsc, oneshot};

use crate::cluster::Cluster;
use crate::environment::Environment;
use crate::error::Result;
use crate::job::Job;
use crate::{job, panic};

/// Creates a failover test for a cluster with the given topology.
///
/// `topology` is the name of a built-in topology, such as `stacked-3` or `stacked-3-workers`, or
/// the path of a topology file relative to your package.
///
/// See the [crate documentation](crate) for an example.
#[track_caller]
pub fn test(topology: &str) -> Test {
    let declaration = TestDeclaration {
        topology: Fragment::here(topology),
        workload: Vec::new(),
        images: Vec::new(),
        load: None,
        clients: Vec::new(),
        journeys: Vec::new(),
        always: Vec::new(),
        announced: Vec::new(),
        finally: Vec::new(),
        accepted: Vec::new(),
    };
    Test {
        declaration,
        cluster_file: None,
        is_fresh: false,
    }
}

/// A builder for a failover test, created by [`test()`].
///
/// ```no_run
/// use std::time::Duration;
/// use quorate::{Fault, Load, Rate, Requests};
///
/// # async fn test() -> quorate::Result {
/// quorate::test("stacked-3")
///     .always(Requests::api().outage_below(Duration::from_secs(60)))
///     .load(Load::writes(Rate::per_second(200)))
///     .run(async |cluster| {
///         cluster.inject(Fault::reboot("master2")).await?;
///         cluster.wait(Duration::from_secs(30)).await
///     })
///     .await
/// # }
/// ```
#[derive(Debug, Clone)]
#[must_use = "a test does nothing until you await `run`"]
pub struct Test {
    declaration: TestDeclaration,
    cluster_file: Option<PathBuf>,
    is_fresh: bool,
}

impl Test {
    /// Adds an invariant: a threshold or a check that must hold from the first step to the end.
    ///
    /// If the invariant covers an application that the test itself creates, exclude the
    /// application's [start-up](crate::Except::start_up).
    #[track_caller]
    pub fn always(mut self, invariant: impl Into<Invariant>) -> Self {
        self.declaration
            .always
            .push(Fragment::here(invariant.into()));
        self
    }

    /// Installs a manifest, a Kustomize directory or a Helm chart before the test begins, and waits
    /// until it is ready. Quorate removes the workload at the end, even on an existing cluster.
    ///
    /// `path` is relative to your package. Multiple workloads are installed in the order of the
    /// calls.
    #[track_caller]
    pub fn workload(mut self, path: &str) -> Self {
        self.declaration.workload.push(Fragment::here(path));
        self
    }

    /// Like [`workload`](Self::workload), for a Helm chart with `values` in a `namespace`.
    ///
    /// YAML: `workload: { chart: ./chart, namespace: shop, set: { replicas: 2 } }`
    #[track_caller]
    pub fn chart(mut self, chart: &str, namespace: &str, values: impl serde::Serialize) -> Self {
        let entry = serde_json::json!({ "chart": chart, "namespace": namespace, "set": values });
        self.declaration.workload.push(Fragment::here(entry));
        self
    }

    /// Loads a local image into the machines. `image` is the name of an image in the host's Docker
    /// daemon, or the path of an archive relative to your package.
    #[track_caller]
    pub fn image(mut self, image: &str) -> Self {
        self.declaration.images.push(Fragment::here(image));
        self
    }

    /// Adds clients that write to an application throughout the test. They start once the
    /// [workload](Self::workload) is ready. Invariants and checks refer to them by `name`.
    ///
    /// ```no_run
    /// use quorate::{Clients, Target, Writes};
    ///
    /// let test = quorate::test("stacked-3-workers")
    ///     .workload("redis.yaml")
    ///     .clients("cache", Clients::redis("redis://cache.default.svc").from(Target::Workers))
    ///     .always(Writes::to("cache").none_lost());
    /// ```
    #[track_caller]
    pub fn clients(mut self, name: &str, clients: Clients) -> Self {
        self.declaration
            .clients
            .push(DeclaredClients::here(name, clients));
        self
    }

    /// Implements the journey `name` with a closure instead of a command. An
    /// [invariant](Self::always) names its site and its thresholds.
    ///
    /// Each call counts as one request, which fails if the closure returns an error, panics or times
    /// out. Calls overlap, and run on the thread that observes the cluster, so they must not block.
    ///
    /// ```no_run
    /// use std::time::Duration;
    ///
    /// use quorate::{Requests, Visit};
    /// use tokio::io::{AsyncReadExt, AsyncWriteExt};
    /// use tokio::net::TcpStream;
    ///
    /// let ping = Requests::journey("ping").to_service("cache", 6379);
    /// let test = quorate::test("stacked-3-workers")
    ///     .workload("redis.yaml")
    ///     .always(ping.outage_below(Duration::from_secs(30)))
    ///     .journey("ping", async |visit: Visit| {
    ///         let mut stream = TcpStream::connect((visit.host, visit.port)).await?;
    ///         stream.write_all(b"PING\r\n").await?;
    ///         assert_eq!(stream.read_u8().await?, b'+');
    ///         Ok(())
    ///     });
    /// ```
    #[track_caller]
    pub fn journey<F: Future<Output = VisitResult> + Send + 'static>(
        mut self,
        name: &str,
        run: impl Fn(Visit) -> F + Send + Sync + 'static,
    ) -> Self {
        self.declaration.journeys.push(DeclaredJourney {
            name: name.to_owned(),
            closure: JourneyClosure::new(run),
            at: Location::caller(),
        });
        self
    }

    /// Declares a fault that the test injects later. Disk faults such as [`Fault::fill_disk`]
    /// require this, because etcd must be given a separate disk when the cluster is built.
    ///
    /// Other faults require this only if they [name a selection](crate::Target::named) that
    /// [`always`](Self::always) or [`finally`](Self::finally) refers to.
    #[track_caller]
    pub fn prepare_for(mut self, fault: Fault) -> Self {
        self.declaration.announced.push(Fragment::here(fault));
        self
    }

    /// Declares an [upgrade](Procedure::upgrade) that the test runs later, so that the cluster is
    /// built with the older version.
    #[track_caller]
    pub fn prepare_upgrade(mut self, upgrade: Procedure<kind::Upgrade>) -> Self {
        self.declaration.announced.push(Fragment::here(upgrade));
        self
    }

    /// Adds a cleanup command, which runs after all faults have been reverted, even if the test
    /// failed or was interrupted.
    #[track_caller]
    pub fn finally(mut self, command: Procedure<kind::Command>) -> Self {
        self.declaration.finally.push(Fragment::here(command));
        self
    }

    /// Accepts a gap, so that it does not keep the test from passing. The error for a gap names its
    /// `id`. Two IDs change what Quorate checks: `lost-writes:NAME` allows an application to lose
    /// writes, and `recovery` declares the faults that the test leaves active to be permanent.
    #[track_caller]
    pub fn accept(mut self, id: &str, reason: &str) -> Self {
        let entry = BTreeMap::from([("id", id), ("reason", reason)]);
        self.declaration.accepted.push(Fragment::here(entry));
        self
    }

    /// Generates background load while the test runs.
    #[track_caller]
    pub fn load(mut self, load: Load) -> Self {
        self.declaration.load = Some(Fragment::here(load));
        self
    }

    /// Builds a dedicated cluster for this test, and removes it afterward. Has no effect on an
    /// existing cluster.
    pub fn fresh(mut self) -> Self {
        self.is_fresh = true;
        self
    }

    /// Runs the test on an existing cluster, described by a cluster file from `quorate attach`. The
    /// topology then only specifies how many machines the test needs.
    ///
    /// For tests that do not call this method, set `QUORATE_CLUSTER` instead.
    pub fn on_cluster(mut self, file: impl Into<PathBuf>) -> Self {
        self.cluster_file = Some(file.into());
        self
    }

    /// Waits for a healthy cluster, then runs `code` against it. Requires a Tokio runtime.
    ///
    /// The test passes if `code` returns `Ok`, all steps pass, and all invariants hold. The cluster
    /// must also lose no writes, and become healthy again once the remaining faults are reverted.
    ///
    /// As soon as the verdict is known, Quorate stops `code`, reverts all faults and writes the
    /// report. The same cleanup runs after a panic, SIGINT or SIGTERM. Dropping this future also
    /// triggers the cleanup, and blocks until it is done.
    ///
    /// # Errors
    /// Returns the verdict and its reason if the test does not pass. A panic in `code` is also
    /// returned as an error.
    pub async fn run<C: AsyncFnOnce(Cluster) -> Result>(self, code: C) -> Result {
        let mut environment = Environment::read()?;
        environment.load.cluster = self.cluster_file.or(environment.load.cluster);
        let name = name_of_test::<C>();
        let loaded = self.declaration.load(&name, &environment.load);
        let (ready, is_ready) = oneshot::channel();
        let (requests, received) = mpsc::unbounded_channel();
        let mut job = Job::new(&name, loaded, environment)?;
        job.link = Some(Link {
            ready,
            requests: received,
        });
        job.is_fresh = self.is_fresh;
        let running = job.start()?;
        // Without a healthy cluster, the code never runs.
        if let Ok(ready) = is_ready.await {
            drive(code, ready, &requests, self.declaration.topology.at).await?;
        }
        running.end().await
    }
}

/// Runs the test's code and reports its outcome to the engine. `at` is where the test is declared.
async fn drive(
    code: impl AsyncFnOnce(Cluster) -> Result,
    ready: Ready,
    requests: &mpsc::UnboundedSender<TestRequest>,
    at: &Location<'_>,
) -> Result {
    let cluster = Cluster::connect(ready, requests.clone()).await?;
    let ended = tokio::select! {
        biased;
        () = requests.closed() => return Ok(()),
        ended = panic::catch(job::as_test_code(async { code(cluster).await })) => ended,
    };
    // The send fails if the run has just ended, in which case its verdict stands.
    let _ = requests.send(match ended {
        Ok(()) => TestRequest::Pass,
        Err(error) => error.into_request(at),
    });
    Ok(())
}

/// Returns the name of the test function that contains the closure `C`.
fn name_of_test<C>() -> String {
    // The test runner names a thread after its test, unless it uses the main thread.
    if let Some(name) = std::thread::current().name().filter(|name| *name != "main") {
        return name.to_owned();
    }
    let mut path = std::any::type_name::<C>().rsplit("::");
    path.find(|part| !part.starts_with('{'))
        .unwrap_or("test")
        .to_owned()
}
