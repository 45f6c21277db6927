//! A failover test in Rust: what it declares, and how its code runs next to the engine.

use std::panic::Location;
use std::path::PathBuf;

use quorate_engine::TestRequest;
use quorate_engine::scenario::{DeclaredClients, TestDeclaration, Written};
use quorate_runner::{Link, Ready};
use quorate_steps::constructors::{Clients, Fault, Invariant, Load, Procedure, kind};
use tokio::sync::{mpsc, oneshot};

use crate::cluster::Cluster;
use crate::environment::Environment;
use crate::error::Result;
use crate::job::Job;
use crate::{job, panic};

/// Begins a failover test on a cluster with this topology.
///
/// `topology` is the name of one that ships with Quorate, such as `stacked-3` or
/// `stacked-3-workers`, or the path of your own file, relative to your package.
///
/// The [front page](crate) has an example.
#[track_caller]
pub fn test(topology: &str) -> Test {
    let declaration = TestDeclaration {
        topology: Written::here(topology),
        workload: Vec::new(),
        images: Vec::new(),
        load: None,
        clients: Vec::new(),
        always: Vec::new(),
        announced: Vec::new(),
        finally: Vec::new(),
    };
    Test {
        declaration,
        cluster_file: None,
        is_fresh: false,
    }
}

/// A failover test that has not run yet. [`test()`] creates one.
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
    /// Adds a limit or a check that must hold from the first step to the end.
    ///
    /// If it is about an application that the test creates, leave out its
    /// [start-up](crate::Except::start_up).
    #[track_caller]
    pub fn always(mut self, invariant: impl Into<Invariant>) -> Self {
        self.declaration
            .always
            .push(Written::here(invariant.into()));
        self
    }

    /// Installs a manifest, a Kustomize directory or a Helm chart before the test begins, and waits until
    /// it is ready. Quorate removes it at the end, from your own cluster too.
    ///
    /// `path` is relative to your package. Several calls install their parts in order.
    #[track_caller]
    pub fn workload(mut self, path: &str) -> Self {
        self.declaration.workload.push(Written::here(path));
        self
    }

    /// Gives the machines an image that no registry has: its name in Docker on this host, or the
    /// path of an archive, relative to your package.
    #[track_caller]
    pub fn image(mut self, image: &str) -> Self {
        self.declaration.images.push(Written::here(image));
        self
    }

    /// Adds clients that write to an application during the whole test. They start when the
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

    /// Announces a fault that you inject later. Disk faults such as [`Fault::fill_disk`] need this,
    /// because etcd must get its own disk when the cluster is built.
    ///
    /// Other faults need this only if they [name a choice](quorate_steps::constructors::Target::named) that
    /// [`always`](Self::always) or [`finally`](Self::finally) refers to.
    #[track_caller]
    pub fn prepare_for(mut self, fault: Fault) -> Self {
        self.declaration.announced.push(Written::here(fault));
        self
    }

    /// Announces an [upgrade](Procedure::upgrade) that you run later, so that the cluster starts
    /// with the older version.
    #[track_caller]
    pub fn prepare_upgrade(mut self, upgrade: Procedure<kind::Upgrade>) -> Self {
        self.declaration.announced.push(Written::here(upgrade));
        self
    }

    /// Adds a command that runs at the end, after all faults were reverted. It runs even if the
    /// test has failed or was interrupted.
    #[track_caller]
    pub fn finally(mut self, command: Procedure<kind::Command>) -> Self {
        self.declaration.finally.push(Written::here(command));
        self
    }

    /// Keeps the cluster busy while the test runs.
    #[track_caller]
    pub fn load(mut self, load: Load) -> Self {
        self.declaration.load = Some(Written::here(load));
        self
    }

    /// Builds a cluster for this test alone, and removes it afterwards. On your own cluster, this
    /// has no effect.
    pub fn fresh(mut self) -> Self {
        self.is_fresh = true;
        self
    }

    /// Runs on your own cluster, described in the file that `quorate attach` has written. The
    /// topology then says only how many machines the test needs.
    ///
    /// `QUORATE_CLUSTER` does the same for all other tests.
    pub fn on_cluster(mut self, file: impl Into<PathBuf>) -> Self {
        self.cluster_file = Some(file.into());
        self
    }

    /// Waits for its turn, gets a healthy cluster, and runs your code on it. Needs a tokio runtime.
    ///
    /// The test passes if the code returns `Ok`, all its steps have passed, and all invariants have
    /// held. If no fault is active at the end, the cluster must also be healthy again.
    ///
    /// Quorate stops your code as soon as the verdict is clear. Then it reverts all faults and
    /// writes the report. It does the same after a panic, after SIGINT or SIGTERM, and if you drop
    /// this future, which then blocks until that is done.
    ///
    /// # Errors
    /// The verdict and its reason, unless the test has passed. A panic of your code is returned as
    /// an error too.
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

/// Runs the code of the test that begins `at`, and tells the engine how it has ended.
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
    // If the run has just ended, its verdict stands.
    let _ = requests.send(match ended {
        Ok(()) => TestRequest::Pass,
        Err(error) => error.into_request(at),
    });
    Ok(())
}

/// The name of the test that runs the closure `C`.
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
