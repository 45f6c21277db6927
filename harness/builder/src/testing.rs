//! Fixtures for unit tests that render configuration without starting machines.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use quorate_engine::scenario::load_topology;
use quorate_model::record::Recorder;
use quorate_model::{API_PORT, Cluster};
use quorate_providers::artifact::{Binaries, Kubernetes, NodeImage, Software};
use quorate_providers::machine::built::BuiltMachines;
use quorate_providers::machine::providers;
use quorate_providers::machine::site::{MachineSite, VmBox};
use quorate_remote::access::Access;
use tokio_util::sync::CancellationToken;

use crate::balancer::Balancer;
use crate::provisioner::{Provisioner, Secrets};
use crate::recipe::Recipe;
use crate::topology::LoadOptions;

/// Loads a built-in topology.
pub(super) fn cluster(name: &str) -> Cluster {
    let file = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join(format!("../../scenarios/topologies/{name}.yaml"));
    load_topology(Some(&file), &LoadOptions::default()).expect("the shipped topology is valid")
}

/// Like [`provisioner`], with the kubeadm patches that the real-cluster tests use.
pub(super) fn with_settings(name: &str, version: &str) -> Provisioner {
    let file =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/fixtures/kubeadm/topology.yaml");
    let patched =
        load_topology(Some(&file), &LoadOptions::default()).expect("the fixture is valid");
    let mut provisioner = provisioner(name, version);
    provisioner.recipe.kubernetes = Recipe::of(&patched)
        .expect("a topology has a recipe")
        .kubernetes
        .clone();
    provisioner
}

/// Creates a provisioner for the Docker provider, with fixed secrets.
pub(super) fn provisioner(name: &str, version: &str) -> Provisioner {
    let cluster = cluster(name);
    let recorder = Recorder::unwritten();
    let site = MachineSite {
        run: "20260102-030405-abcd".into(),
        directory: "/the-run".into(),
        log: "/the-run/logs/vagrant.log".into(),
        network: cluster.network,
        vm_box: VmBox::default(),
    };
    let docker = providers::by_name("docker").expect("docker is a provider");
    let machines = BuiltMachines::new(docker, site);
    let fleet = machines.fleet(&cluster, "/the-sockets".into(), recorder.clone());
    let binaries = |version: &str| Binaries {
        version: version.parse().expect("the version is valid"),
        source: "a test".into(),
        directory: None,
        sha256: BTreeMap::new(),
    };
    let software = Software {
        kubernetes: Kubernetes {
            binaries: binaries(version),
            images: Vec::new(),
        },
        etcd: binaries("3.5.16"),
        containerd: binaries("1.7.24"),
        coredns: Some(binaries("1.8.4")),
        crictl: None,
        calico: None,
    };
    let recipe = Recipe::of(&cluster)
        .expect("a topology has a recipe")
        .clone();
    Provisioner {
        balancer: Balancer::of(&cluster, &recipe.load_balancer)
            .expect("the built-in configuration is valid"),
        recipe,
        cluster,
        fleet: Arc::new(fleet),
        in_containers: true,
        image: NodeImage {
            reference: String::new(),
            vm_box: None,
            bundle: None,
            software,
            next: None,
            upgrade: None,
        },
        access: Access::new("/the-run/credentials".into(), API_PORT),
        recorder,
        cancel: CancellationToken::new(),
        directory: "/the-run".into(),
        secrets: Secrets {
            token: "abcdef.0123456789abcdef".into(),
            certificate_key: "0123456789abcdef".repeat(4),
        },
    }
}
