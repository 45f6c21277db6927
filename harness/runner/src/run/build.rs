//! Builds a new cluster: starts machines with Vagrant, and provisions them.

use std::sync::Arc;

use quorate_builder::balancer::Balancer;
use quorate_builder::provisioner::{Provisioner, Secrets};
use quorate_builder::recipe::Recipe;
use quorate_engine::failure::{Result, broken, end, stopped};
use quorate_model::event::Phase;
use quorate_providers::artifact::NodeImage;
use quorate_providers::machine::built::BuiltMachines;
use quorate_providers::machine::{disk, vagrant};
use tokio_util::sync::CancellationToken;

use super::store::Entry;
use super::testbed::Testbed;

/// Builds the cluster.
pub(super) async fn build(testbed: &Testbed, recipe: Recipe, image: NodeImage) -> Result<()> {
    prepare(testbed, &recipe)?;
    start(testbed, &recipe).await?;
    let cluster = testbed.scenario.cluster.clone();
    let balancer = Balancer::of(&cluster, &recipe.load_balancer).map_err(broken)?;
    let provisioner = Provisioner {
        cluster,
        balancer,
        recipe,
        fleet: Arc::clone(&testbed.fleet),
        in_containers: testbed.built()?.in_containers(),
        image,
        access: testbed.access.clone(),
        secrets: Secrets::random(),
        recorder: testbed.recorder.clone(),
        cancel: testbed.cancel.clone(),
        folder: testbed.folder.path().to_owned(),
    };
    provisioner
        .run()
        .await
        .map_err(|error| stopped(&error, &testbed.cancel))?;
    Ok(())
}

/// Adds the machines to the ledger before they exist, and writes their Vagrantfile.
fn prepare(testbed: &Testbed, recipe: &Recipe) -> Result<()> {
    let Testbed {
        folder, recorder, ..
    } = testbed;
    let BuiltMachines { provider, site, .. } = testbed.built()?;
    let cluster = &testbed.scenario.cluster;
    folder.create_sockets().map_err(broken)?;
    let machines = Entry::Machines {
        provider: provider.name().to_owned(),
    };
    folder.enter(&machines).map_err(broken)?;
    let vagrantfile =
        vagrant::render(cluster, &recipe.domain, site, provider.name()).map_err(broken)?;
    recorder.config_file("vagrant/Vagrantfile", None, &vagrantfile);
    let path = folder.path().join("vagrant/Vagrantfile");
    std::fs::write(&path, vagrantfile)
        .map_err(|error| broken(format!("cannot write {}: {error}", path.display())))
}

async fn start(testbed: &Testbed, recipe: &Recipe) -> Result<()> {
    let span = testbed.recorder.span(Phase::BringUp, "start the machines");
    let started = testbed
        .built()?
        .create(
            &testbed.fleet,
            &recipe.allowed_egress,
            &testbed.recorder,
            &testbed.cancel,
        )
        .await;
    if started.is_err() {
        // The state of each machine helps to find out why.
        testbed.fleet.record_states(&CancellationToken::new()).await;
    }
    end(
        &span,
        started.map_err(|error| stopped(&error, &testbed.cancel)),
    )
}

/// Writes all files of machines that Quorate has built to their disks.
///
/// Linux keeps new files in memory for half a minute, so after an early power cut, the
/// configuration and the state of pods would be empty. A cluster in use is older than that.
pub(super) async fn flush(testbed: &Testbed) -> Result<()> {
    let Testbed { fleet, cancel, .. } = testbed;
    if !fleet.cluster().disposable {
        return Ok(());
    }
    let span = testbed
        .recorder
        .span(Phase::BringUp, "write all files to the disks");
    let each = fleet.machines().map(async |machine| {
        let sync = disk::flush(&fleet.ssh(&machine.name).map_err(broken)?);
        sync.run_async(cancel)
            .await
            .map_err(|error| stopped(&error, cancel))
    });
    end(&span, futures::future::try_join_all(each).await.map(drop))
}
