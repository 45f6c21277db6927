//! The stages of a run: getting a cluster, running the scenario on it, and reverting all faults.

use std::cell::{Cell, OnceCell, RefCell};
use std::io::IsTerminal;
use std::sync::Arc;

use futures::FutureExt;
use quorate_builder::recipe::{Kubernetes, Recipe};
use quorate_engine::failure::{Failure, Result, broken, end, stopped};
use quorate_engine::scenario::StepSource;
use quorate_engine::{Engine, Monitor};
use quorate_model::event::{EventKind, FileRole, Phase, REMOVE_MACHINES};
use quorate_model::problem::Problem;
use quorate_model::{Attachment, event};
use quorate_observers::probe::Observers;
use quorate_providers::artifact;
use quorate_providers::artifact::{NodeImage, Programs};
use quorate_providers::machine::approval::Approval;
use quorate_providers::machine::attached::AttachedMachines;
use quorate_providers::machine::built::BuiltMachines;
use quorate_providers::machine::host::Host;
use quorate_providers::machine::provider::Provider;
use quorate_providers::machine::providers::ChosenProvider;
use quorate_providers::machine::site::{MachineSite, VmBox};
use quorate_providers::machine::{network, providers};
use quorate_remote::access::Access;
use quorate_remote::fleet::Fleet;
use quorate_steps::fault::active::FaultTracker;

use super::clients::Applications;
use super::cluster::{HeldCluster, fingerprint};
use super::lock::Lock;
use super::render::Workloads;
use super::session::{Outcome, Session};
use super::source::{Attempt, ClusterSource};
use super::standing::{REBUILD, Standing};
use super::store::RunFolder;
use super::testbed::{ClusterCondition, Testbed};
use super::volumes::Volumes;
use super::workload::{Inventory, names, versions};
use super::world::{RealWorld, wind_down};
use super::{
    Ending, admission, attach, balancer, build, clients, code, evidence, finally, images, refused,
    secrets, settings, watchdog, workload,
};
use crate::support::unsupported;

/// The output of Vagrant, in the run's folder.
const VAGRANT_LOG: &str = "logs/vagrant.log";

impl Session {
    /// Gets a cluster and runs the scenario on it.
    pub(super) async fn stages(&mut self) -> Result<Outcome> {
        // Without `dyn`, the futures of callers are nested more deeply than the compiler allows.
        if let Some(attachment) = self.scenario.cluster.attachment().cloned() {
            return self.attach(attachment).boxed_local().await;
        }
        let recipe = Recipe::of(&self.scenario.cluster).cloned();
        let recipe = recipe.ok_or_else(|| broken("bug: the cluster has no recipe"))?;
        self.build_or_reuse(recipe).boxed_local().await
    }

    /// Runs the scenario on a cluster that somebody else built.
    async fn attach(&mut self, attachment: Attachment) -> Result<Outcome> {
        self.render(None).await?;
        let span = self.recorder.span(Phase::Prepare, "check the machines");
        let (fleet, lock) = end(&span, self.check(&attachment).await)?;
        let attempt = self.run_on((fleet, None), ClusterSource::Attached(&attachment));
        lock.keep_during(attempt)
            .await
            .map_err(broken)?
            .into_outcome()
    }

    /// Checks the machines of a cluster that somebody else built, and locks them for this run.
    async fn check(&self, attachment: &Attachment) -> Result<(Fleet, Lock)> {
        let folder = &self.own.folder;
        let attached =
            AttachedMachines::new(attachment, self.scenario.cluster.network).map_err(broken)?;
        folder.create_sockets().map_err(broken)?;
        let fleet = Fleet::new(
            attached,
            &self.scenario.cluster,
            folder.path(),
            folder.sockets(),
            self.recorder.clone(),
        );
        let locked = async {
            // First, because the faults of another run would explain all other problems.
            Lock::of(folder.run(), &fleet, &self.cancel)
                .await
                .look()
                .await
                .map_err(broken)?;
            self.refuse_unsupported(None).await?;
            attach::require_running(&fleet, &self.cancel).await?;
            attach::lock(folder, &fleet, attachment, &self.cancel).await
        };
        let locked = locked.await;
        if locked.is_err() {
            fleet.close().await;
        }
        Ok((fleet, locked?))
    }

    /// Runs the scenario on the cluster of `quorate up` or of an earlier run if that fits, or else on
    /// a new one.
    async fn build_or_reuse(&mut self, recipe: Recipe) -> Result<Outcome> {
        let standing = self.find_standing()?;
        let provider = self.choose_provider(standing.as_ref()).await?;
        let image = self.prepare(provider.as_ref(), &recipe).await?;
        if let Some(standing) = standing
            && self.take_standing(standing, &image).await?
        {
            return self.run_on_standing(provider.name()).boxed_local().await;
        }
        let vm_box = VmBox::new(self.options.vm_box.as_deref(), &image);
        self.own.fingerprint = fingerprint(
            &self.scenario,
            provider.as_ref(),
            &image.reference,
            &self.workloads,
            &self.options,
        );
        let chosen = (!self.scenario.cluster.any_network).then_some(self.scenario.cluster.network);
        if self.left.is_none()
            && self.options.test.is_some()
            && self.options.ending == Ending::Leave
        {
            let mut folders = RunFolder::all().map_err(broken)?;
            folders.retain(RunFolder::is_test);
            self.left = HeldCluster::find(folders, &self.own.fingerprint, chosen)
                .await
                .map_err(broken)?;
        }
        if let Some(HeldCluster {
            folder,
            fingerprint,
            network,
            ..
        }) = &self.left
        {
            let folder = folder.clone();
            if *fingerprint == self.own.fingerprint
                && chosen.is_none_or(|chosen| chosen == *network)
                && images::are_current(&self.images, &folder, &self.recorder, &self.cancel).await
            {
                self.recorder
                    .notice(format!("reusing the cluster of run {}", folder.run()));
                let written = self.scenario.cluster.clone();
                self.scenario.cluster.move_to(*network);
                let fleet = self.fleet(provider.name(), &folder, vm_box.clone())?;
                match self.run_on(fleet, ClusterSource::Left(&folder)).await {
                    Attempt::Rejected(reason) => {
                        self.recorder.notice(format!(
                            "building a new cluster, because the old one is unhealthy or changed: {reason}"
                        ));
                    }
                    Attempt::Ended(outcome) => return Ok(outcome),
                }
                self.scenario.cluster = written;
            }
            self.remove(&folder, Phase::Prepare, REMOVE_MACHINES)
                .await?;
            self.left = None;
        }
        // Moves the machines to a free network, unless the user has chosen one.
        let before = self.scenario.cluster.network;
        let cluster = &mut self.scenario.cluster;
        let _reservation = network::reserve(&Host::here(), provider.as_ref(), cluster).await;
        self.own.network = cluster.network;
        if cluster.network != before {
            let network = cluster.network;
            self.recorder.notice(format!(
                "the machines use the network {network}, because {before} is not available"
            ));
        }
        let fleet = self.fleet(provider.name(), &self.own.folder, vm_box)?;
        let source = ClusterSource::New {
            recipe: &recipe,
            image: &image,
            provider: provider.name(),
        };
        self.run_on(fleet, source).await.into_outcome()
    }

    /// Gets the software and the images, and renders the workloads.
    async fn prepare(&mut self, provider: &dyn Provider, recipe: &Recipe) -> Result<NodeImage> {
        let brought = self.images.bring(&recipe.images, &self.cancel).await;
        brought.map_err(|error| stopped(&error, &self.cancel))?;
        let image = self.node_image(provider, &recipe.kubernetes).await?;
        self.render(Some(&image.software.kubernetes.programs))
            .await?;
        if provider.form(false) == artifact::ImageFormat::Image
            && let Some(warning) = self.workloads.check_for_containers().map_err(broken)?
        {
            self.recorder.notice(warning);
        }
        let names = self.workloads.images(|name| image.contains(name));
        let names = names.map_err(broken)?.into_iter();
        let names: Vec<_> = names.map(|it| (it.value, Some(it.place))).collect();
        let fetched = self.images.fetch(&names, &self.cancel).await;
        fetched.map_err(|error| stopped(&error, &self.cancel))?;
        Ok(image)
    }

    /// The cluster of `quorate up`, if the run may use it and has the same topology.
    fn find_standing(&self) -> Result<Option<Standing>> {
        let found = Standing::find()
            .map_err(broken)?
            .filter(|_| self.options.uses_standing);
        let Some(record) = found.as_ref().and_then(Standing::record) else {
            return Ok(None);
        };
        let fits = self.fits(record.other_topology(&self.scenario, &self.options))?;
        Ok(found.filter(|_| fits))
    }

    /// Says why the run cannot use the cluster of `quorate up`, if there is a reason.
    fn fits(&self, mismatch: Option<String>) -> Result<bool> {
        let Some(mismatch) = mismatch else {
            return Ok(true);
        };
        let problem = format!("the cluster that is up {mismatch}");
        if self.options.ending == Ending::Stand {
            return Err(broken(Problem::new(problem, "run `quorate down` first")));
        }
        self.recorder
            .notice(format!("using another cluster, because {problem}"));
        Ok(false)
    }

    /// Waits for the cluster of `quorate up`, and takes it if it has the right software and workload.
    async fn take_standing(&mut self, standing: Standing, image: &NodeImage) -> Result<bool> {
        let span = self
            .recorder
            .span(Phase::Prepare, "take the cluster that is up");
        let held = self
            .cancel
            .run_until_cancelled(standing.hold(|it| self.recorder.notice(it)))
            .await;
        let held = held.ok_or(Failure::Interrupted)?.map_err(broken)?;
        let installs = self.options.ending == Ending::Stand;
        let mismatch = match held.record() {
            Some(record) => record
                .other_software(image)
                .or_else(|| record.other_workload(&self.workloads).filter(|_| !installs)),
            None => Some("is gone".to_owned()),
        };
        if !end(&span, self.fits(mismatch))? {
            return Ok(false);
        }
        let span = self.recorder.span(Phase::Prepare, "check the machines");
        let taken = self
            .cancel
            .run_until_cancelled(held.take().boxed_local())
            .await;
        let (taken, notes) = end(&span, taken.ok_or(Failure::Interrupted)?.map_err(broken))?;
        notes.iter().for_each(|it| self.recorder.notice(it));
        self.recorder.notice("using the cluster of `quorate up`");
        self.scenario.cluster.move_to(taken.record.network);
        if !installs {
            taken
                .record
                .share_workload(&mut self.workloads, &self.recorder);
        }
        self.standing = Some(taken);
        Ok(true)
    }

    async fn run_on_standing(&self, provider: &str) -> Result<Outcome> {
        let taken = self
            .standing
            .as_ref()
            .ok_or_else(|| broken("bug: the cluster was not taken"))?;
        let fleet = self.fleet(provider, taken.folder(), VmBox::default())?;
        self.run_on(fleet, ClusterSource::Standing(taken))
            .await
            .into_outcome()
    }

    /// The provider of a cluster that runs already needs no checks, which take seconds.
    async fn choose_provider(&self, standing: Option<&Standing>) -> Result<Box<dyn Provider>> {
        let span = self.recorder.span(Phase::Prepare, "choose a provider");
        let choose = async {
            let choice = self.cancel.run_until_cancelled(async {
                match standing.and_then(Standing::record) {
                    Some(record) => Ok(ChosenProvider {
                        provider: providers::by_name(&record.provider)?,
                        reason: "as for `quorate up`",
                        skipped: Vec::new(),
                    }),
                    None => {
                        providers::choose(
                            &Host::here(),
                            self.options.provider.as_deref(),
                            &self.scenario.cluster,
                        )
                        .await
                    }
                }
            });
            let ChosenProvider {
                provider,
                reason,
                skipped,
            } = choice.await.ok_or(Failure::Interrupted)?.map_err(broken)?;
            skipped
                .into_iter()
                .for_each(|notice| self.recorder.notice(notice));
            let name = provider.name().to_owned();
            let reason = reason.to_owned();
            self.recorder
                .record(EventKind::Provider(event::Provider { name, reason }));
            self.refuse_unsupported(Some(provider.as_ref())).await?;
            // A persistent cluster has already made its changes.
            if standing.and_then(Standing::record).is_none() {
                let is_interactive = std::io::stdin().is_terminal();
                let checked = Approval::of_user().check(provider.name(), is_interactive);
                if let Some(changes) = checked.map_err(broken)? {
                    self.recorder.notice(changes);
                }
            }
            Ok(provider)
        };
        end(&span, choose.await)
    }

    /// Renders the workloads, for this Kubernetes if Quorate builds the cluster.
    async fn render(&mut self, kubernetes: Option<&Programs>) -> Result<()> {
        let mut parts = self.scenario.workload_parts();
        let takes_time = parts.any(|part| !part.is_shipped());
        let span = takes_time.then(|| self.recorder.span(Phase::Prepare, "render the workload"));
        let rendered = Workloads::render(&self.scenario, kubernetes, &self.cancel).await;
        let rendered = rendered.map_err(|error| stopped(&error, &self.cancel));
        self.workloads = match span {
            Some(span) => end(&span, rendered)?,
            None => rendered?,
        };
        Ok(())
    }

    /// Fails if the machines do not support a step.
    async fn refuse_unsupported(&self, provider: Option<&dyn Provider>) -> Result<()> {
        let problems = unsupported(&self.scenario, provider, &self.cancel);
        let problems = self
            .cancel
            .run_until_cancelled(problems)
            .await
            .ok_or(Failure::Interrupted)?
            .map_err(broken)?;
        admission::refuse_or_note(&problems, &self.recorder)
    }

    async fn node_image(
        &self,
        provider: &dyn Provider,
        kubernetes: &Kubernetes,
    ) -> Result<NodeImage> {
        let request = super::software::request(&self.scenario, kubernetes, &self.options.sources);
        let form = provider.form(self.options.vm_box.is_some());
        let image = artifact::node_image(form, &request, &self.recorder, &self.cancel).await;
        image.map_err(|error| stopped(&error, &self.cancel))
    }

    /// The machines that the run in `folder` creates or has created.
    fn fleet(
        &self,
        provider: &str,
        folder: &RunFolder,
        vm_box: VmBox,
    ) -> Result<(Fleet, Option<BuiltMachines>)> {
        let cluster = &self.scenario.cluster;
        let recorder = self.recorder.clone();
        recorder.log_file(VAGRANT_LOG, FileRole::Log, None);
        let site = MachineSite {
            run: folder.run().to_owned(),
            folder: folder.path().to_owned(),
            log: self.path().join(VAGRANT_LOG),
            network: cluster.network,
            vm_box,
        };
        let built = BuiltMachines::new(providers::by_name(provider).map_err(broken)?, site);
        Ok((
            built.fleet(cluster, folder.sockets(), recorder),
            Some(built),
        ))
    }

    /// The state of this run on a cluster.
    fn testbed(
        &self,
        (fleet, built): (Fleet, Option<BuiltMachines>),
        source: ClusterSource<'_>,
    ) -> Testbed {
        let Self {
            scenario, recorder, ..
        } = self;
        let cluster = &scenario.cluster;
        let folder = source.folder(self);
        let standing = source.standing(self);
        // Faults end with the machines, unless those outlive the run.
        let active = match (source, &standing) {
            (ClusterSource::Attached(_), _) | (_, Some(_)) => {
                attach::active(folder.clone(), Vec::new())
            }
            _ => FaultTracker::default(),
        };
        Testbed {
            standing,
            scenario: scenario.clone(),
            folder: self.own.folder.clone(),
            access: Access::new(folder.credentials(), cluster.api_port),
            active,
            fleet: Arc::new(fleet),
            built,
            recorder: recorder.clone(),
            monitor: Monitor::new(recorder, cluster),
            cancel: self.cancel.clone(),
            seed: self.seed,
            drivers: self.options.drivers,
            workloads: self.workloads.clone(),
            owned: RefCell::default(),
            condition: Cell::default(),
            reverted: OnceCell::new(),
        }
    }

    /// Gets a cluster, runs the scenario on it, and gives it back. Reverts faults and collects logs even
    /// if the scenario failed.
    async fn run_on(
        &self,
        fleet: (Fleet, Option<BuiltMachines>),
        source: ClusterSource<'_>,
    ) -> Attempt {
        let scenario = &self.scenario;
        let mut settings = settings::of(scenario);
        settings.extend(self.workloads.settings());
        settings.extend(
            source
                .description()
                .map(|it| ("cluster".to_owned(), it.to_owned())),
        );
        self.recorder.record(EventKind::Settings { settings });

        let testbed = self.testbed(fleet, source);
        secrets::watch_during(&testbed, self.attempt(&testbed, source).boxed_local()).await
    }

    /// The stages of [`Self::run_on`].
    async fn attempt(&self, testbed: &Testbed, source: ClusterSource<'_>) -> Attempt {
        let scenario = &self.scenario;
        let folder = source.folder(self);
        let registry = images::serve(&self.images, testbed, folder);
        let applications = Applications::new();
        let masters = scenario.cluster.masters().map(|it| it.ip).collect();
        let volumes = Volumes::new(folder, &testbed.access, masters);
        let needs_volumes = scenario.cluster.disposable
            && (testbed.standing.is_some() || scenario.runs_user_code());
        let ended = tokio::select! {
            ended = on_cluster(testbed, self, &applications, source).boxed_local() => ended,
            never = Box::pin(volumes.provide()), if needs_volumes => match never {},
        };
        let ended = images::blame(ended, registry.problem().or(volumes.problem()));
        if matches!(source, ClusterSource::Standing(_))
            && matches!(ended, Err(Failure::Failed(_) | Failure::Broken(_)))
            && !testbed.was_healthy()
        {
            let message = format!("if the persistent cluster does not recover, {REBUILD}");
            self.recorder.record(EventKind::Caveat { message });
        }
        // The troubles of a cluster that is replaced now would not explain the verdict of the run.
        let rejection = source.rejection(testbed, &ended);
        let reverted = if rejection.is_some() {
            Ok(())
        } else {
            wind_down(testbed, &ended).await
        };
        if scenario.steps_from != StepSource::Nowhere || ended.is_err() {
            evidence::collect(testbed).await;
        }
        refused::report(testbed).await;
        clients::clean_up(testbed, applications).await;
        let finished = finally::run(testbed).boxed_local().await;
        if let Err(error) = secrets::mask_again(&testbed.folder.path().join("logs")) {
            tracing::warn!(%error, "the output of commands may have Secrets that they have created");
        }
        let finished = finished.and(code::clean_up(testbed).await);
        registry.stop().await;
        let cleaned_up = reverted
            .and(finished)
            .and(balancer::use_first_master(testbed));
        let is_intact =
            cleaned_up.is_ok() && source.release(testbed, self.options.ending, &ended).await;
        testbed.fleet.close().await;
        let result = ended.and(cleaned_up);
        rejection.map_or(
            Attempt::Ended(Outcome { result, is_intact }),
            Attempt::Rejected,
        )
    }
}

/// Prepares a cluster that has passed the health check for the first step.
async fn set_up(testbed: &Testbed, api: &kube::Client) -> Result<Inventory> {
    // A reused cluster was compared before the health check too, but pods can move while it recovers.
    versions::save_or_compare(testbed, api).await?;
    testbed.condition.set(ClusterCondition::Healthy);
    workload::complete(testbed, api).await
}

/// Gets the cluster, and runs the scenario on it under observation.
async fn on_cluster(
    testbed: &Testbed,
    session: &Session,
    applications: &Applications,
    source: ClusterSource<'_>,
) -> Result<()> {
    let got = source.acquire(testbed, session).boxed_local().await;
    secrets::learn(testbed).await;
    got?;
    balancer::revive(testbed).await?;
    balancer::use_all_masters(testbed).await?;
    testbed.fill_database().await?;
    let observers = Observers::start(
        &testbed.access,
        testbed.scenario.subjects(),
        &testbed.recorder,
        &testbed.fleet,
    )
    .await;
    let observers = observers.map_err(broken)?;
    let world = RealWorld {
        testbed,
        observers: &observers,
        applications,
        saved: Cell::default(),
        inventory: OnceCell::new(),
        late_steps: RefCell::default(),
    };
    let engine = Engine::new(
        &testbed.scenario,
        &world,
        &testbed.monitor,
        &testbed.recorder,
        &testbed.cancel,
        testbed.seed,
    )
    .with_console(session.console.as_deref());
    // Without optimization, futures of this size would overflow the stack as they are passed on.
    let work = Box::pin(async {
        engine.check_health().await?;
        let set_up = Box::pin(set_up(testbed, observers.balancer()));
        let inventory = testbed.monitor.follow(set_up).await?;
        world.inventory.get_or_init(|| inventory);
        testbed.monitor.follow(build::flush(testbed)).await?;
        let start = clients::start(
            testbed,
            observers.balancer(),
            &testbed.scenario.clients,
            Phase::BringUp,
            applications,
        );
        testbed.monitor.follow(start).await?;
        let steps = async {
            match session.link.take() {
                Some(link) => code::run(testbed, &engine, observers.balancer(), link).await,
                None if testbed.scenario.steps_from == StepSource::Nowhere => Ok(()),
                None => engine.run(engine.take_all()).await,
            }
        };
        let steps = names::guard(
            testbed,
            observers.balancer(),
            &world.late_steps,
            Box::pin(steps),
        );
        clients::guard(
            testbed,
            observers.balancer(),
            &applications.all(),
            Box::pin(steps),
        )
        .await
    });
    let ended = watchdog::guard(testbed, work).await;
    for application in &applications.all() {
        application.stop().await;
    }
    match observers.stop().await {
        // Whatever the verdict was, it may rest on what this observer no longer saw.
        Err(panic) => Err(broken(format!("an observer failed: {panic}"))),
        Ok(Some(0)) => ended.and(Err(broken("no write of the background load succeeded"))),
        Ok(_) => ended,
    }
}
