//! What the persistent cluster was built from, and whether a run can use it.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use ipnet::Ipv4Net;
use quorate_builder::recipe::Recipe;
use quorate_builder::topology::LoadOptions;
use quorate_engine::failure::{Failure, run_error};
use quorate_engine::scenario::{Scenario, load_topology};
use quorate_model::event::EventKind;
use quorate_model::problem::Error;
use quorate_model::record::Recorder;
use quorate_model::{
    API_PORT, Cluster, DEFAULT_NETWORK, Machine, MachineName, Object, Role, relocate,
};
use quorate_providers::artifact::NodeImage;
use quorate_providers::machine::built::BuiltMachines;
use quorate_providers::machine::providers;
use quorate_providers::machine::site::{MachineSite, VmBox};
use quorate_remote::access::{Access, Recipient};
use quorate_remote::fleet::Fleet;
use quorate_remote::proxy;
use quorate_syntax::command::quote;
use serde::{Deserialize, Serialize};

use crate::Options;
use crate::cluster::{balancer, settings};
use crate::render::{HELM_OVERRIDES, RenderedPart, Workloads};
use crate::state::{RunDirectory, StoreError};
use crate::testbed::Testbed;
use crate::workload::{self, owned};

/// What the cluster of `quorate up` was built from.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ClusterRecord {
    /// The `up` that built it, with its arguments.
    pub command: Vec<String>,
    /// Lines for a shell that point `kubectl` at the cluster.
    pub exports: Vec<String>,
    pub(in crate::cluster) provider: String,
    pub(in crate::cluster) network: Ipv4Net,
    /// The objects of its workload.
    pub(super) objects: Vec<Object>,
    /// The names of the installed parts of its workload, by their digests.
    parts: BTreeMap<String, String>,
    /// The address in its kubeconfig, if a run changes that.
    pub(super) server: Option<SocketAddr>,
    machines: Vec<(MachineName, Role, Ipv4Addr)>,
    node_image: String,
    settings: BTreeMap<String, String>,
}

impl ClusterRecord {
    /// The record of a new cluster, before its workload is installed.
    pub(in crate::cluster) fn new(
        testbed: &Testbed,
        options: &Options,
        provider: &str,
        image: &NodeImage,
    ) -> Self {
        let cluster = &testbed.scenario.cluster;
        Self {
            command: options.as_written.clone(),
            exports: Vec::new(),
            provider: provider.to_owned(),
            network: cluster.network,
            objects: Vec::new(),
            parts: BTreeMap::new(),
            server: balancer::servers(testbed).map(|it| it[0]),
            machines: cluster
                .machines
                .values()
                .map(|it| (it.name.clone(), it.role, it.ip))
                .collect(),
            node_image: image.reference.clone(),
            settings: identity(&testbed.scenario, options),
        }
    }

    /// Installs the workload of a new cluster. The record exists even if that fails, so that the
    /// user can look at the cluster.
    pub(in crate::cluster) async fn install_workload(
        mut self,
        testbed: &Testbed,
    ) -> Result<(), Failure> {
        self.save(testbed, &testbed.directory).map_err(run_error)?;
        workload::install_shared(testbed).await?;
        for rendered in &testbed.workloads.shared {
            self.objects
                .extend(owned::created_by(&rendered.part, &rendered.manifest));
            self.parts
                .insert(rendered.digest(), rendered.part.name.clone());
        }
        self.save(testbed, &testbed.directory).map_err(run_error)
    }

    /// It is among the credentials, because the command may contain passwords.
    fn path(directory: &RunDirectory) -> PathBuf {
        directory.credentials().join("up.json")
    }

    pub(super) fn exists(directory: &RunDirectory) -> bool {
        Self::path(directory).exists()
    }

    pub(super) fn read(directory: &RunDirectory) -> Option<Self> {
        serde_json::from_slice(&std::fs::read(Self::path(directory)).ok()?).ok()
    }

    /// Writes the record into `directory`, together with a new kubeconfig for the user.
    pub(super) fn save(
        &mut self,
        testbed: &Testbed,
        directory: &RunDirectory,
    ) -> Result<(), Error> {
        self.exports = exports(
            testbed,
            &testbed.access.export_kubeconfig(Recipient::Person)?,
        );
        let file = tempfile::NamedTempFile::new_in(directory.credentials())?;
        serde_json::to_writer(&file, &*self)?;
        file.as_file().sync_all()?;
        file.persist(Self::path(directory))?;
        Ok(())
    }

    pub(super) fn forget(directory: &RunDirectory) -> Result<(), StoreError> {
        let path = Self::path(directory);
        if path.exists() {
            std::fs::remove_file(&path).map_err(StoreError::file(&path))?;
        }
        Ok(())
    }

    pub(super) fn access(directory: &RunDirectory) -> Access {
        Access::new(directory.credentials(), API_PORT)
    }

    /// Its machines.
    pub(super) fn machines(&self, directory: &RunDirectory) -> Result<BuiltMachines, Error> {
        let site = MachineSite {
            run: directory.run().to_owned(),
            directory: directory.path().to_owned(),
            log: directory.path().join("logs/leftovers.log"),
            network: self.network,
            vm_box: VmBox::default(),
        };
        Ok(BuiltMachines::new(
            providers::by_name(&self.provider)?,
            site,
        ))
    }

    pub(super) fn fleet(&self, directory: &RunDirectory) -> Result<Fleet, Error> {
        let machines = self.machines(directory)?;
        Ok(machines.fleet(&self.cluster()?, directory.sockets(), Recorder::unwritten()))
    }

    /// A topology with its machines. That is enough to start them and to revert faults, whatever has
    /// become of the user's files.
    pub(super) fn cluster(&self) -> Result<Cluster, Error> {
        let mut cluster = load_topology(None, &LoadOptions::default()).map_err(|it| it.brief())?;
        let any = cluster.machines[0].clone();
        let machines = self.machines.iter().cloned().map(|(name, role, ip)| {
            (
                name.clone(),
                Machine {
                    name,
                    role,
                    ip,
                    ..any.clone()
                },
            )
        });
        cluster.machines = machines.collect();
        cluster.network = self.network;
        Ok(cluster)
    }

    /// How the cluster differs from the one that a run would build, as the end of a sentence.
    pub(in crate::cluster) fn other_topology(
        &self,
        scenario: &Scenario,
        options: &Options,
    ) -> Option<String> {
        let cluster = &scenario.cluster;
        if scenario.upgrades() {
            return Some("must not be upgraded".to_owned());
        }
        if options
            .provider
            .as_ref()
            .is_some_and(|it| *it != self.provider)
        {
            return Some(format!("runs on {}", self.provider));
        }
        let may_move =
            cluster.any_network && cluster.network.prefix_len() == self.network.prefix_len();
        if !may_move && cluster.network != self.network {
            return Some(format!("has the network {}", self.network));
        }
        let name = difference(&self.settings, &identity(scenario, options))?;
        Some(format!("differs in `{name}`"))
    }

    /// The same for its software.
    pub(in crate::cluster) fn other_software(&self, image: &NodeImage) -> Option<String> {
        (self.node_image != image.reference)
            .then(|| "has another version of Kubernetes or of its tools".to_owned())
    }

    /// The same for its workload. A run can add the parts of its scenario, unless others are in their way.
    pub(in crate::cluster) fn other_workload(&self, workloads: &Workloads) -> Option<String> {
        let clashing = workloads.own.iter().filter(|it| {
            owned::created_by(&it.part, &it.manifest)
                .iter()
                .any(|it| self.objects.contains(it))
        });
        let missing = workloads
            .shared
            .iter()
            .chain(clashing)
            .find(|it| !self.has(it))?;
        Some(format!("lacks this version of {}", missing.part.name))
    }

    fn has(&self, rendered: &RenderedPart) -> bool {
        self.parts.contains_key(&rendered.digest())
    }

    /// Keeps a run from installing and removing what the cluster has. Notes what else it has.
    pub(in crate::cluster) fn share_workload(
        &self,
        workloads: &mut Workloads,
        recorder: &Recorder,
    ) {
        workloads
            .shared
            .extend(workloads.own.extract_if(.., |it| self.has(it)));
        let mut others = self.parts.clone();
        for rendered in workloads.parts() {
            others.remove(&rendered.digest());
        }
        if !others.is_empty() {
            let names = Vec::from_iter(others.into_values()).join(", ");
            let message = format!(
                "the cluster of `quorate up` also runs {names}, which the scenario does not name"
            );
            recorder.record(EventKind::Caveat { message });
        }
    }
}

/// The settings that cannot change while a cluster is up. Unlike the fingerprint of a cluster, they do
/// not depend on the names of files, so a saved scenario fits the cluster that it was saved from.
fn identity(scenario: &Scenario, options: &Options) -> BTreeMap<String, String> {
    let cluster = &scenario.cluster;
    let mut all = settings::of(scenario);
    all.retain(|name, _| {
        !["scenario.sha256", "topology", "load", "host.cpus"].contains(&name.as_str())
    });
    let Some(recipe) = Recipe::of(cluster) else {
        return all;
    };
    let kubeadm = &recipe.kubernetes.kubeadm;
    let addresses = cluster
        .machines
        .values()
        .map(|it| it.ip)
        .chain(cluster.virtual_ip);
    let more = [
        ("quorate", env!("CARGO_PKG_VERSION").to_owned()),
        ("--box", format!("{:?}", options.vm_box)),
        ("fill-disk", recipe.etcd_disk.to_string()),
        (
            "ip",
            format!(
                "{:?}",
                Vec::from_iter(addresses.map(|it| relocate(it, DEFAULT_NETWORK)))
            ),
        ),
        (
            "kubernetes.pod-subnet",
            recipe.kubernetes.pod_subnet.to_string(),
        ),
        ("kubernetes.kubeadm", format!("{:?}", kubeadm.documents())),
        (
            "load-balancer",
            format!("{:?}", recipe.load_balancer.settings),
        ),
    ];
    all.extend(more.map(|(name, value)| (name.to_owned(), settings::digest(&value))));
    all
}

/// The name of a setting that differs. Machines come first, because they change other settings.
fn difference(one: &BTreeMap<String, String>, other: &BTreeMap<String, String>) -> Option<String> {
    let differing = one
        .keys()
        .chain(other.keys())
        .filter(|it| one.get(*it) != other.get(*it));
    differing
        .min_by_key(|it| (!it.starts_with("machines."), !it.contains('.')))
        .cloned()
}

/// Lines for a shell that point it at a kubeconfig of the cluster.
fn exports(testbed: &Testbed, kubeconfig: &Path) -> Vec<String> {
    let mut lines = vec![format!(
        "export KUBECONFIG={}",
        quote(&kubeconfig.display().to_string())
    )];
    let overrides = HELM_OVERRIDES
        .iter()
        .filter(|it| std::env::var_os(it).is_some());
    lines.extend(overrides.map(|name| format!("unset {name}")));
    let binaries = testbed.workloads.binaries.iter();
    lines.extend(
        binaries.map(|it| format!("export PATH=\"$PATH\":{}", quote(&it.display().to_string()))),
    );
    if !proxy::variables().is_empty() {
        let bypass = proxy::bypass(&testbed.scenario.cluster);
        lines.extend(bypass.map(|(name, hosts)| format!("export {name}={}", quote(&hosts))));
    }
    lines
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use quorate_engine::scenario::load_text;

    use super::*;

    fn of(topology: &str) -> BTreeMap<String, String> {
        let text = format!("name: a\ntopology: {topology}\nsteps: [hold: 1s]");
        let loaded = load_text(
            &text,
            Path::new("a.yaml"),
            Path::new(""),
            &LoadOptions::default(),
        );
        identity(&loaded.unwrap().scenario, &Options::default())
    }

    #[test]
    fn a_cluster_fits_whatever_its_name_but_not_with_another_setting() {
        for (keys, expected) in [
            ("name: other", None),
            ("network: 172.27.99.0/24", None),
            ("load-balancer: { fall: 3 }", None),
            ("load-balancer: { fall: 30 }", Some("load-balancer.fall")),
            (
                "machines: { worker1: { role: worker } }",
                Some("machines.worker1"),
            ),
        ] {
            let other = of(&format!("{{ extends: stacked-3, {keys} }}"));
            assert_eq!(
                difference(&of("stacked-3"), &other).as_deref(),
                expected,
                "{keys}"
            );
        }
    }
}
