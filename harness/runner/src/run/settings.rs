//! The settings of a run that can influence its measurements, so that a comparison can show how two
//! runs differ.

use std::collections::BTreeMap;

use quorate_cluster::balancer;
use quorate_engine::scenario::Scenario;
use quorate_model::text::format_size;
use quorate_model::{Kubeadm, Kubernetes, Machine, Origin, Recipe, Topology};
use sha2::{Digest, Sha256};

/// The settings of a scenario on this host. Addresses are left out: they do not influence
/// measurements.
pub(super) fn of(scenario: &Scenario) -> BTreeMap<String, String> {
    // Without `..`, so that the compiler reports new settings here.
    let Topology {
        name,
        network: _,
        machines,
        layout,
        origin,
    } = &scenario.topology;
    let mut settings = BTreeMap::from([
        ("scenario.sha256".to_owned(), digest(&scenario.text)),
        ("topology".to_owned(), name.clone()),
    ]);
    if let Ok(cpus) = std::thread::available_parallelism() {
        settings.insert("host.cpus".to_owned(), cpus.to_string());
    }
    let load = scenario.load.to_string();
    settings.extend((!load.is_empty()).then(|| ("load".to_owned(), load)));
    if scenario
        .topology
        .attachment()
        .is_some_and(|it| it.api.is_none())
    {
        settings.insert("api".to_owned(), "masters".to_owned());
    }
    let Origin::Built(recipe) = origin else {
        settings.insert("distribution".to_owned(), layout.name.to_owned());
        settings.extend(machines.values().map(|machine| {
            (
                format!("machines.{}", machine.name),
                machine.role.to_string(),
            )
        }));
        return settings;
    };
    let Recipe {
        any_network: _,
        virtual_address: _,
        domain: _,
        adaptations: _,
        kubernetes,
        load_balancer,
        images: _,
        allowed_egress,
        // It is known once it has been rendered.
        workload: _,
    } = recipe;
    let Kubernetes {
        version: _,
        upgraded_from: _,
        pod_subnet: _,
        network_plugin,
        kubeadm,
    } = kubernetes;
    let mut set = |name: &str, value: String| settings.insert(name.to_owned(), value);
    for Machine {
        name,
        role,
        ip: _,
        memory,
        cpus,
        labels,
        taints,
    } in machines.values()
    {
        set(
            &format!("machines.{name}"),
            format!("{role}, {cpus} CPUs, {}", format_size(*memory)),
        );
        for (key, values) in [("labels", labels), ("taints", taints)] {
            if !values.is_empty() {
                set(&format!("machines.{name}.{key}"), values.join(", "));
            }
        }
    }
    for (name, value) in of_kubeadm(kubeadm) {
        set(&name, value);
    }
    if !allowed_egress.is_empty() {
        let each = allowed_egress.iter().map(ToString::to_string);
        set("allow-egress", Vec::from_iter(each).join(", "));
    }
    set("kubernetes.network-plugin", network_plugin.to_string());
    if let Some(program) = &load_balancer.kube_vip {
        set("load-balancer.kube-vip", program.display().to_string());
    }
    for (name, value) in balancer::settings_in_use(load_balancer) {
        set(&format!("load-balancer.{name}"), value);
    }
    let files: String = load_balancer.files().map(|it| it.text.as_str()).collect();
    if !files.is_empty() {
        set("load-balancer.files", format!("sha256 {}", digest(&files)));
    }
    if load_balancer.on_workers {
        set("load-balancer.on", "workers".to_owned());
    }
    settings
}

/// The user's settings for kubeadm, and the hashes of the files that come with them.
fn of_kubeadm(kubeadm: &Kubeadm) -> impl Iterator<Item = (String, String)> {
    let settings = kubeadm.settings.iter().filter_map(|setting| {
        let (name, value) = setting.words.split_once(": ")?;
        Some((format!("{}.{name}", setting.program), value.to_owned()))
    });
    let files = kubeadm.files.iter().chain(&kubeadm.patches).map(|file| {
        let hash = format!("sha256 {}", digest(&file.content));
        (format!("kubeadm.{}", file.path), hash)
    });
    settings.chain(files)
}

/// The first 16 hexadecimal digits of a text's SHA-256 hash.
pub(super) fn digest(text: &str) -> String {
    format!("{:.16x}", Sha256::digest(text))
}
