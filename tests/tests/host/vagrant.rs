//! Checks the Vagrantfiles of the built-in topologies for every provider, without starting
//! machines.

use std::path::{Path, PathBuf};

use quorate_builder::topology::LoadOptions;
use quorate_engine::scenario::load_topology;
use quorate_model::Cluster;
use quorate_providers::machine::provider::Provider;
use quorate_providers::machine::providers;
use quorate_providers::machine::site::{MachineSite, VmBox};
use quorate_providers::machine::vagrant::{Vagrant, render as render_vagrantfile};
use quorate_scenarios::workspace;
use quorate_syntax::Rendering;
use tokio_util::sync::CancellationToken;

crate::tests! {
    vagrantfile_validates_for_every_provider, needs Vagrant;
    vagrantfiles_match_their_snapshots;
    small_vms_get_enough_memory_to_boot_a_custom_box;
}

/// Returns every combination of a built-in topology and a provider.
fn combinations() -> Vec<(Cluster, Box<dyn Provider>)> {
    let directory = workspace().join("scenarios/topologies");
    let mut files: Vec<PathBuf> = std::fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    files.sort();
    let cluster = |file: &PathBuf| {
        let loaded = load_topology(Some(file), &LoadOptions::default());
        loaded.unwrap_or_else(|problems| panic!("{}", problems.render(Rendering::Plain)))
    };
    let each = |cluster: Cluster| {
        providers::all()
            .into_iter()
            .map(move |provider| (cluster.clone(), provider))
    };
    let all: Vec<_> = files.iter().map(cluster).flat_map(each).collect();
    assert!(!all.is_empty());
    all
}

fn site(cluster: &Cluster, provider: &str, directory: &Path) -> MachineSite {
    let name = if provider == "docker" {
        "quorate/node:not-built"
    } else {
        "quorate-node"
    };
    MachineSite {
        run: "20260102-030405-abcd".into(),
        directory: directory.to_owned(),
        log: directory.join("vagrant.log"),
        network: cluster.network,
        vm_box: VmBox {
            name: name.into(),
            file: (provider != "docker").then(|| "box.tar".into()),
        },
    }
}

fn vagrantfile(cluster: &Cluster, provider: &dyn Provider, directory: &Path) -> String {
    render_vagrantfile(
        cluster,
        &site(cluster, provider.name(), directory),
        provider.name(),
    )
    .unwrap()
}

async fn assert_valid(cluster: &Cluster, provider: &dyn Provider) {
    let run = tempfile::tempdir().unwrap();
    for directory in ["vagrant", "ssh"] {
        std::fs::create_dir(run.path().join(directory)).unwrap();
    }
    // Vagrant checks that the key exists.
    std::fs::write(run.path().join("ssh/id_ed25519"), "").unwrap();
    let text = vagrantfile(cluster, provider, run.path());
    std::fs::write(run.path().join("vagrant/Vagrantfile"), &text).unwrap();
    let vagrant = Vagrant::new(
        run.path().join("vagrant"),
        provider.name(),
        run.path().join("vagrant.log"),
    );
    if let Err(error) = vagrant.validate(&CancellationToken::new()).await {
        panic!("{} on {}: {error}\n{text}", cluster.name, provider.name());
    }
}

/// One topology is enough, because the template does not distinguish machine roles.
#[tokio::main]
async fn vagrantfile_validates_for_every_provider() {
    let cluster = load_topology(None, &LoadOptions::default()).unwrap();
    for provider in providers::all() {
        assert_valid(&cluster, provider.as_ref()).await;
    }
}

fn vagrantfiles_match_their_snapshots() {
    for (cluster, provider) in combinations() {
        let name = format!("{}-{}", cluster.name, provider.name());
        insta::assert_snapshot!(
            name,
            vagrantfile(&cluster, provider.as_ref(), Path::new("/the-run"))
        );
    }
}

fn small_vms_get_enough_memory_to_boot_a_custom_box() {
    let cluster = load_topology(None, &LoadOptions::default()).unwrap();
    let memory = |site: &MachineSite| -> Vec<String> {
        let text = render_vagrantfile(&cluster, site, "virtualbox").unwrap();
        text.lines()
            .filter_map(|line| line.trim().strip_prefix("vb.memory = "))
            .map(str::to_owned)
            .collect()
    };
    let mut site = site(&cluster, "virtualbox", Path::new("/the-run"));
    assert_eq!(memory(&site), ["256", "2048", "2048", "2048"]);
    site.vm_box.file = None;
    assert_eq!(memory(&site), ["768", "2048", "2048", "2048"]);
}
