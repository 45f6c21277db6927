//! Builds a new cluster: starts machines with Vagrant and provisions them.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use super::engine::Engine;
use super::failure::{Result, broken, end, stopped};
use super::store::Entry;
use crate::artifact::NodeImage;
use crate::event::Phase;
use crate::haproxy::Haproxy;
use crate::machine::{Built, vagrant};
use crate::model::Recipe;
use crate::provision::{Provisioner, Secrets};

/// Builds the cluster.
pub(super) async fn build(engine: &Engine, recipe: Recipe, image: NodeImage) -> Result<()> {
    prepare(engine)?;
    start(engine).await?;
    let topology = engine.scenario.topology.clone();
    let haproxy = Haproxy::of(&topology, &recipe.load_balancer).map_err(broken)?;
    if let Some(template) = &recipe.load_balancer.template {
        engine.recorder.notice(format!("{}: {}", template.path.display(), haproxy.behavior));
    }
    let provisioner = Provisioner {
        topology,
        haproxy,
        recipe,
        fleet: Arc::clone(&engine.fleet),
        image,
        access: engine.access.clone(),
        secrets: Secrets::random(),
        recorder: engine.recorder.clone(),
        etcd_disk: engine.scenario.fills_disk(),
        cancel: engine.cancel.clone(),
        folder: engine.folder.path().to_owned(),
    };
    provisioner.run().await.map_err(|error| stopped(&error, &engine.cancel))
}

/// Adds the machines to the ledger before they exist, and writes their Vagrantfile.
fn prepare(engine: &Engine) -> Result<()> {
    let Engine { folder, fleet, recorder, .. } = engine;
    let Built { provider, site, .. } = fleet.as_built().map_err(broken)?;
    let topology = &engine.scenario.topology;
    folder.create_sockets().map_err(broken)?;
    let machines = Entry::Machines { provider: provider.name().to_owned() };
    folder.enter(&machines).map_err(broken)?;
    let vagrantfile = vagrant::render(topology, site, provider.name()).map_err(broken)?;
    recorder.config_file("vagrant/Vagrantfile", None, &vagrantfile);
    let path = folder.path().join("vagrant/Vagrantfile");
    std::fs::write(&path, vagrantfile).map_err(|error| broken(format!("cannot write {}: {error}", path.display())))
}

async fn start(engine: &Engine) -> Result<()> {
    let span = engine.recorder.span(Phase::BringUp, "start the machines");
    let started = engine.fleet.up(&engine.cancel).await;
    if started.is_err() {
        // The state of each machine helps to find out why.
        engine.fleet.record_states(&CancellationToken::new()).await;
    }
    end(&span, started.map_err(|error| stopped(&error, &engine.cancel)))
}

/// Writes all files of new virtual machines to their disks. Containers lose no files: the host keeps them.
///
/// Linux keeps new files in memory for half a minute, so after an early power cut, the configuration and the state of pods would be
/// empty. A cluster in use is older than that.
pub(super) async fn flush(engine: &Engine) -> Result<()> {
    let Engine { fleet, cancel, .. } = engine;
    if !fleet.is_built() || fleet.in_containers() {
        return Ok(());
    }
    let span = engine.recorder.span(Phase::BringUp, "write all files to the disks");
    let each = fleet.machines().map(async |machine| {
        let sync = fleet.ssh(&machine.name).map_err(broken)?.command(["sync"]);
        sync.run_async(cancel).await.map_err(|error| stopped(&error, cancel))
    });
    end(&span, futures::future::try_join_all(each).await.map(drop))
}
