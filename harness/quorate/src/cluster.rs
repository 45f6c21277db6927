//! The cluster as a test sees it. Each method asks the engine for one step.

use std::net::Ipv4Addr;
use std::panic::Location;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Client, Config};
use quorate_engine::scenario::Written;
use quorate_engine::{CustomStep, PassedStep, TestRequest};
use quorate_model::event::Verdict;
use quorate_model::slowness::slowness;
use quorate_runner::Ready;
use quorate_steps::constructors::{Check, Fault, Procedure};
use tokio::sync::{mpsc, oneshot, watch};

use crate::error::{Error, Result};
use crate::panic;

/// The time limit for one attempt of [`Cluster::eventually`]. A request to a dead master hangs.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause between two attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// A healthy cluster that Quorate observes. [`Test::run`](crate::Test::run) gives it to your code.
///
/// Each method that returns a future is one step, with its line in the report. If a step does not
/// pass, your code stops there, and `Test::run` returns the verdict that is named under "Errors".
///
/// You can await several steps at once. Checks and your own steps run side by side, and faults and
/// procedures take turns.
///
/// Clones are cheap, and can go to other tasks: see [`spawn`](Self::spawn).
///
/// ```no_run
/// use std::time::Duration;
/// use quorate::{Check, Cluster, Fault, Target};
///
/// async fn lose_the_quorum(cluster: &Cluster) -> quorate::Result {
///     let fault = cluster.inject(Fault::kill(Target::Majority)).await?;
///     cluster.expect(Check::api_unreachable(), Duration::from_secs(60)).await?;
///     fault.revert().await?;
///     cluster.expect(Check::nodes_ready(), Duration::from_secs(180)).await
/// }
/// ```
#[derive(Clone)]
pub struct Cluster {
    client: Client,
    ready: Arc<Ready>,
    requests: mpsc::UnboundedSender<TestRequest>,
    /// The link to the open bug that makes its steps fail.
    known_failure: Option<String>,
}

impl Cluster {
    pub(crate) async fn connect(
        ready: Ready,
        requests: mpsc::UnboundedSender<TestRequest>,
    ) -> Result<Self> {
        let kubeconfig = Kubeconfig::read_from(&ready.kubeconfig).map_err(Error::run_error)?;
        let options = KubeConfigOptions::default();
        let config = Config::from_custom_kubeconfig(kubeconfig, &options).await;
        let mut config = config.map_err(Error::run_error)?;
        config.default_namespace.clone_from(&ready.namespace);
        // A proxy cannot reach the private network of the machines.
        config.proxy_url = None;
        let client = Client::try_from(config).map_err(Error::run_error)?;
        Ok(Self {
            client,
            ready: Arc::new(ready),
            requests,
            known_failure: None,
        })
    }

    /// An administrator's client, with the defaults of kube-rs. Its default namespace is
    /// [`namespace`](Self::namespace).
    ///
    /// It goes through the load balancer, so it feels every fault, like any other client. Expect
    /// some requests to fail while a master is down.
    pub fn client(&self) -> Client {
        self.client.clone()
    }

    /// The namespace that Quorate has created for this test, and deletes afterwards.
    ///
    /// Objects in other namespaces, and those without one, stay for the next test.
    pub fn namespace(&self) -> &str {
        &self.ready.namespace
    }

    /// The administrator's kubeconfig, for programs such as `kubectl`, `helm` or your operator.
    pub fn kubeconfig(&self) -> &Path {
        &self.ready.kubeconfig
    }

    /// The address of a machine, such as `master1`, or `None` if there is no such machine.
    pub fn address(&self, machine: &str) -> Option<Ipv4Addr> {
        let mut machines = self.ready.cluster.machines.values();
        machines
            .find(|it| it.name.as_str() == machine)
            .map(|it| it.ip)
    }

    /// Says that the step that you take on the result fails because of the open bug at this link.
    /// The test then passes if it fails just there, and fails if the step passes.
    ///
    /// For an invariant, use [`Invariant::known_failure`](quorate_steps::constructors::Invariant::known_failure).
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # async fn test(cluster: quorate::Cluster) -> quorate::Result {
    /// cluster
    ///     .known_failure("https://example.com/issues/1")
    ///     .expect(quorate::Check::nodes_ready(), Duration::from_secs(60))
    ///     .await
    /// # }
    /// ```
    #[must_use = "this marks only the steps that you take on the result"]
    pub fn known_failure(&self, link: &str) -> Self {
        Self {
            known_failure: Some(link.to_owned()),
            ..self.clone()
        }
    }

    /// Injects a fault, and confirms that it has taken effect.
    ///
    /// The fault lasts until you [revert](Injected::revert) it, or until the test ends.
    ///
    /// # Errors
    /// [`Verdict::Error`] if the fault is invalid, conflicts with an active one, or has no effect.
    #[track_caller]
    pub fn inject(&self, fault: Fault) -> impl Future<Output = Result<Injected>> + Send + 'static {
        let taken = self.take(Written::here(fault));
        let cluster = self.clone();
        async move {
            let PassedStep { index, machines } = taken.await?;
            let machines = machines.iter().map(ToString::to_string).collect();
            Ok(Injected {
                cluster,
                step: index,
                machines,
            })
        }
    }

    /// Waits until a check is true. In a scenario file, this is `expect`.
    ///
    /// # Errors
    /// [`Verdict::Failed`] if the check is not true `within` this time. [`Verdict::Error`] if
    /// Quorate could not look.
    #[track_caller]
    pub fn expect(
        &self,
        check: Check,
        within: Duration,
    ) -> impl Future<Output = Result> + Send + 'static {
        passed(self.take(Written::expect(check, within)))
    }

    /// Confirms that a check stays true for some time. In a scenario file, this is `hold`.
    ///
    /// The first answer must be true already: to wait, call [`expect`](Self::expect) first. The
    /// time starts with that answer, and so do concurrent faults.
    ///
    /// # Errors
    /// [`Verdict::Failed`] if the check is false during the time. [`Verdict::Error`] if Quorate
    /// could not look.
    #[track_caller]
    pub fn hold(
        &self,
        check: Check,
        time: Duration,
    ) -> impl Future<Output = Result> + Send + 'static {
        passed(self.take(Written::hold(check, time)))
    }

    /// Lets time pass. In a scenario file, this is `hold` without a check.
    ///
    /// # Errors
    /// [`Verdict::Failed`] if an invariant is violated meanwhile.
    #[track_caller]
    pub fn wait(&self, time: Duration) -> impl Future<Output = Result> + Send + 'static {
        passed(self.take(Written::wait(time)))
    }

    /// Runs a command on this host or on machines, or upgrades Kubernetes. In a scenario file, this
    /// is `run` or `upgrade`.
    ///
    /// # Errors
    /// [`Verdict::Failed`] if the command fails or exceeds its time limit. [`Verdict::Error`] if it
    /// cannot be started.
    #[track_caller]
    pub fn run<K: 'static>(
        &self,
        procedure: Procedure<K>,
    ) -> impl Future<Output = Result> + Send + 'static {
        passed(self.take(Written::here(procedure)))
    }

    /// Runs your own code as a step: with a title in the report, and with a time limit.
    ///
    /// Use this or [`eventually`](Self::eventually) for everything that waits. Otherwise, a test
    /// that waits in vain runs until nextest ends it, and the report cannot say what it waited for.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// use k8s_openapi::api::core::v1::Pod;
    /// use kube::Api;
    /// use kube::runtime::wait::{await_condition, conditions::is_pod_running};
    ///
    /// # async fn test(cluster: quorate::Cluster) -> quorate::Result {
    /// let pods: Api<Pod> = Api::default_namespaced(cluster.client());
    /// let running = async { Ok(await_condition(pods, "shop", is_pod_running()).await?) };
    /// cluster.step("the shop runs", Duration::from_secs(60), running).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Verdict::Failed`] if the code returns an error, panics, or has not ended `within` this
    /// time. [`Verdict::Error`] if you drop the step before it has ended.
    #[track_caller]
    pub fn step<T, C>(
        &self,
        title: &str,
        within: Duration,
        code: C,
    ) -> impl Future<Output = Result<T>> + use<T, C>
    where
        C: Future<Output = Result<T>>,
    {
        self.custom_step(title, within, watch::channel(String::new()).1, code)
    }

    /// Repeats your own code until it succeeds, as a [`step`](Self::step).
    ///
    /// During a fault, requests fail or hang, and watches break. So this tries again half a second
    /// after any error, and gives up an attempt after 10 seconds. A panic ends the test at once.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// use k8s_openapi::api::core::v1::ConfigMap;
    /// use kube::Api;
    ///
    /// # async fn test(cluster: quorate::Cluster) -> quorate::Result {
    /// let maps: Api<ConfigMap> = Api::default_namespaced(cluster.client());
    /// let exists = async || Ok(maps.get("settings").await?);
    /// let settings = cluster.eventually("the settings exist", Duration::from_secs(60), exists).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Verdict::Failed`] with the last error, if the code has not succeeded `within` this time.
    #[track_caller]
    pub fn eventually<T, C>(
        &self,
        title: &str,
        within: Duration,
        mut code: C,
    ) -> impl Future<Output = Result<T>> + use<T, C>
    where
        C: AsyncFnMut() -> Result<T>,
    {
        let (report, progress) = watch::channel(String::new());
        let attempts = async move {
            loop {
                let limit = ATTEMPT_TIMEOUT * slowness();
                let error = match tokio::time::timeout(limit, code()).await {
                    Ok(Ok(value)) => return Ok(value),
                    Ok(Err(error)) => error.reason().to_owned(),
                    Err(_) => format!("the last attempt did not end within {} s", limit.as_secs()),
                };
                if *report.borrow() != error {
                    report.send_replace(error);
                }
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        };
        self.custom_step(title, within, progress, attempts)
    }

    /// Runs your code in the background until the test ends, for example your controller.
    ///
    /// If it returns an error or panics, the test fails. With `tokio::spawn`, Quorate would not
    /// notice that.
    ///
    /// ```no_run
    /// # async fn run_operator(client: kube::Client) -> quorate::Result { Ok(()) }
    /// # fn test(cluster: quorate::Cluster) {
    /// cluster.spawn(run_operator(cluster.client()));
    /// # }
    /// ```
    #[track_caller]
    pub fn spawn(&self, code: impl Future<Output = Result> + Send + 'static) {
        let at = Location::caller();
        let requests = self.requests.clone();
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = requests.closed() => {}
                Err(error) = panic::catch(code) => {
                    // If the run has just ended, its verdict stands.
                    let _ = requests.send(error.into_request(at));
                }
            }
        });
    }

    /// Runs the test's own code while the engine follows it. `progress` says what is still missing.
    #[track_caller]
    fn custom_step<T, C>(
        &self,
        title: &str,
        within: Duration,
        progress: watch::Receiver<String>,
        code: C,
    ) -> impl Future<Output = Result<T>> + use<T, C>
    where
        C: Future<Output = Result<T>>,
    {
        let (end, ended) = oneshot::channel();
        let step = CustomStep {
            title: title.to_owned(),
            within,
            at: Location::caller().into(),
            known_failure: self.known_failure.clone(),
            progress,
            ended,
        };
        let passed = self.send_request(move |reply| TestRequest::Custom { step, reply });
        async move {
            let mut passed = std::pin::pin!(passed);
            let result = tokio::select! {
                biased;
                Err(over) = &mut passed => return Err(over),
                result = panic::catch(code) => result,
            };
            let _ = end.send(
                result
                    .as_ref()
                    .map(drop)
                    .map_err(|error| error.reason().to_owned()),
            );
            passed.await.and(result)
        }
    }

    fn take(&self, step: Written) -> impl Future<Output = Result<PassedStep>> + Send + use<> {
        let step = match &self.known_failure {
            Some(link) => step.known_failure(link),
            None => step,
        };
        self.send_request(move |reply| TestRequest::Take { step, reply })
    }

    /// Sends a request when the future is first polled, and waits until its step has passed.
    fn send_request<R>(
        &self,
        request: R,
    ) -> impl Future<Output = Result<PassedStep>> + Send + use<R>
    where
        R: FnOnce(oneshot::Sender<PassedStep>) -> TestRequest + Send,
    {
        let requests = self.requests.clone();
        async move {
            let (reply, taken) = oneshot::channel();
            // If the run has ended, this drops `reply`.
            let _ = requests.send(request(reply));
            let over = |_| {
                Error::new(
                    Verdict::Interrupted,
                    "the run has ended; its report says why",
                )
            };
            taken.await.map_err(over)
        }
    }
}

impl std::fmt::Debug for Cluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Cluster")
            .field("kubeconfig", &self.kubeconfig())
            .finish_non_exhaustive()
    }
}

async fn passed(step: impl Future<Output = Result<PassedStep>>) -> Result {
    step.await.map(drop)
}

/// A fault that [`Cluster::inject`] has injected.
///
/// Dropping it changes nothing: Quorate reverts all faults when the test ends.
///
/// ```no_run
/// # use quorate::{Fault, Target};
/// # async fn test(cluster: quorate::Cluster) -> quorate::Result {
/// let fault = cluster.inject(Fault::isolate(Target::EtcdLeader)).await?;
/// println!("the leader was on {}", fault.machines()[0]);
/// fault.revert().await
/// # }
/// ```
#[derive(Debug)]
pub struct Injected {
    cluster: Cluster,
    step: usize,
    machines: Vec<String>,
}

impl Injected {
    /// The names of the machines that have the fault.
    pub fn machines(&self) -> &[String] {
        &self.machines
    }

    /// Reverts the fault, and confirms that. It does not wait until the cluster has recovered.
    ///
    /// For a fault that ends by itself, such as `reboot`, this does nothing.
    ///
    /// # Errors
    /// [`Verdict::Error`] if the fault has already ended, or cannot be reverted.
    #[track_caller]
    pub fn revert(self) -> impl Future<Output = Result> + Send + 'static {
        let at = Location::caller();
        let of = self.step;
        passed(
            self.cluster
                .send_request(move |reply| TestRequest::Revert { of, at, reply }),
        )
    }
}
