//! Sets up load balancing for the API servers. Depending on the topology, this is HAProxy or nginx
//! (with keepalived if there is a virtual IP), or kube-vip or keepalived alone on the masters.

use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use futures::future::{select_ok, try_join_all};
use minijinja::context;
use quorate_model::{API_PORT, Machine, Service};
use quorate_remote::template::render;

use crate::balancer::{ConfigFile, INTERFACE};
use crate::provisioner::{Provisioner, Result};

const TIMEOUT: Duration = Duration::from_secs(60);
/// How long a proxy may take to start using a master that has just joined. For example, kubespray's
/// HAProxy needs two checks 15 s apart, followed by a slow start of 60 s.
const BACKEND_TIMEOUT: Duration = Duration::from_secs(120);

/// Configures and starts the load balancers, and waits until they are listening.
pub(super) async fn start(provisioner: &Provisioner) -> Result {
    if let Some(binary) = &provisioner.recipe.load_balancer.kube_vip {
        return kube_vip(provisioner, provisioner.first_master(), binary).await;
    }
    let start_one = async |machine: &Machine| {
        let files = &provisioner.balancer.files[&machine.name];
        let explain = |message: String, file: &ConfigFile| file.explain(&message);
        let work = |_| async {
            let started = start_on(provisioner, machine, files).await;
            started.map_err(|error| files.iter().fold(error.to_string(), explain).into())
        };
        provisioner
            .step("start the load balancer", Some(machine), TIMEOUT, work)
            .await
    };
    try_join_all(provisioner.cluster.balancers().map(start_one)).await?;
    detour(
        provisioner,
        "begin",
        "redirect local API traffic to the first master",
    )
    .await
}

async fn start_on(provisioner: &Provisioner, machine: &Machine, files: &[ConfigFile]) -> Result {
    for ConfigFile {
        path, mode, text, ..
    } in files
    {
        let text = if text.contains(INTERFACE) {
            text.replace(INTERFACE, &interface(provisioner, machine).await?)
        } else {
            text.clone()
        };
        provisioner.upload(machine, path, mode, &text).await?;
    }
    let proxy = provisioner.balancer.process.map(Service::as_str);
    if let Some(process) = proxy {
        confine_unit(provisioner, machine, process).await?;
        let args = [process, &provisioner.balancer.port.to_string()];
        provisioner
            .script(machine, "balancer", include_str!("balancer.sh"), &args)
            .await?;
    }
    if provisioner.cluster.virtual_ip.is_none() {
        return Ok(());
    }
    confine_unit(provisioner, machine, "keepalived").await?;
    if has_custom_keepalived(provisioner) {
        control_keepalived(provisioner, machine, "check-confinement").await?;
    }
    if proxy.is_none() {
        return control_keepalived(provisioner, machine, "check").await;
    }
    control_keepalived(provisioner, machine, "start").await?;
    control_keepalived(provisioner, machine, "await-proxy").await
}

/// Fails unless the user's proxy forwards connections to every master.
///
/// This runs before the workload, so scenarios can still misconfigure the proxy on purpose. A proxy
/// with backup servers or source affinity cannot be probed without injecting a fault; validation
/// has already confirmed that it lists every master.
pub(super) async fn verify_backends(provisioner: &Provisioner) -> Result {
    let Provisioner {
        cluster,
        balancer,
        recipe,
        ..
    } = provisioner;
    let (Some(process), Some(_)) = (balancer.process, &recipe.load_balancer.file) else {
        return Ok(());
    };
    if !balancer.spreads_connections {
        return Ok(());
    }
    let port = balancer.port.to_string();
    let seconds = provisioner
        .fleet
        .timeout(BACKEND_TIMEOUT)
        .as_secs()
        .to_string();
    let masters: Vec<String> = cluster
        .masters()
        .map(|master| format!("{}={}", master.name, master.ip))
        .collect();
    let verify = async |machine: &Machine| {
        let address = if cluster.has_local_balancers() {
            Ipv4Addr::LOCALHOST.to_string()
        } else {
            machine.ip.to_string()
        };
        let mut args = vec![
            process.as_str(),
            address.as_str(),
            port.as_str(),
            seconds.as_str(),
        ];
        args.extend(masters.iter().map(String::as_str));
        let script = include_str!("balancer-backends.sh");
        let work = |_| provisioner.script(machine, "balancer-backends", script, &args);
        let title = "verify that the load balancer reaches every master";
        provisioner
            .step(title, Some(machine), BACKEND_TIMEOUT + TIMEOUT, work)
            .await
    };
    try_join_all(cluster.balancers().map(verify))
        .await
        .map(drop)
}

fn has_custom_keepalived(provisioner: &Provisioner) -> bool {
    !provisioner.recipe.load_balancer.keepalived.is_empty()
}

/// Fails unless the user's keepalived check scripts succeed on at least one load balancer. Scripts
/// that fail on a healthy cluster would prevent failover, and the test would blame the fault.
pub(super) async fn verify_keepalived_scripts(provisioner: &Provisioner) -> Result {
    if !has_custom_keepalived(provisioner) {
        return Ok(());
    }
    let balancers = provisioner.cluster.balancers();
    let tasks =
        balancers.map(|machine| Box::pin(control_keepalived(provisioner, machine, "try-scripts")));
    provisioner
        .step("test the keepalived check scripts", None, TIMEOUT, |_| {
            select_ok(tasks)
        })
        .await
        .map(drop)
}

async fn control_keepalived(provisioner: &Provisioner, machine: &Machine, verb: &str) -> Result {
    let prefix = provisioner.cluster.network.prefix_len();
    let address = format!("{}/{prefix}", provisioner.api_address().ip());
    let port = provisioner.api_address().port().to_string();
    let timeout_seconds = (provisioner.fleet.timeout(TIMEOUT) / 2)
        .as_secs()
        .to_string();
    let args = [
        verb,
        &address,
        &machine.ip.to_string(),
        &port,
        &timeout_seconds,
    ];
    let script = include_str!("keepalived.sh");
    provisioner
        .script(machine, "keepalived", script, &args)
        .await
        .map(drop)
}

/// Without a proxy, pins the virtual IP to the first master until all masters have joined.
/// keepalived might otherwise assign it to a master that has no API server yet, or to none.
pub(super) async fn pin_virtual_ip(provisioner: &Provisioner) -> Result {
    if !provisioner.recipe.load_balancer.is_keepalived_alone() {
        return Ok(());
    }
    let master = provisioner.first_master();
    let work = |_| control_keepalived(provisioner, master, "hold");
    provisioner
        .step("assign the virtual IP", Some(master), TIMEOUT, work)
        .await
}

/// Transfers the virtual IP that [`pin_virtual_ip`] pinned to keepalived.
pub(super) async fn unpin_virtual_ip(provisioner: &Provisioner) -> Result {
    if !provisioner.recipe.load_balancer.is_keepalived_alone() {
        return Ok(());
    }
    for (verb, title) in [
        ("await-server", "wait for the API server"),
        ("take-over", "start keepalived"),
        (
            "await-address",
            "wait for keepalived to assign the virtual IP",
        ),
    ] {
        let tasks = provisioner.cluster.masters().map(|master| {
            let work = move |_| control_keepalived(provisioner, master, verb);
            provisioner.step(title, Some(master), TIMEOUT, work)
        });
        try_join_all(tasks).await?;
    }
    Ok(())
}

/// Returns the name of a machine's interface on the private network.
async fn interface(provisioner: &Provisioner, machine: &Machine) -> Result<String> {
    let address = machine.ip.to_string();
    let ssh = provisioner.fleet.ssh(&machine.name)?;
    let show = ssh.command(["ip", "-o", "-4", "address", "show", "to", &address]);
    let output = show.output().await?.stdout;
    let name = output.split_whitespace().nth(1);
    Ok(name
        .ok_or(format!("no interface has the address {address}"))?
        .to_owned())
}

/// Installs a systemd drop-in that restricts the unit's traffic to the cluster's networks.
async fn confine_unit(provisioner: &Provisioner, machine: &Machine, unit: &str) -> Result {
    let port = provisioner.balancer.port;
    let values = context! {
        unit,
        port,
        redirect => provisioner.cluster.has_local_balancers() && port != API_PORT,
        process => provisioner.balancer.process.map(Service::as_str),
        network => provisioner.cluster.network.to_string(),
        pod_subnet => provisioner.recipe.kubernetes.pod_subnet.to_string(),
    };
    let text = render(include_str!("balancer-unit.conf"), values)?;
    let path = format!("/etc/systemd/system/{unit}.service.d/quorate-{unit}.conf");
    provisioner.upload(machine, &path, "644", &text).await
}

/// With per-node load balancers, every node reaches the API at localhost, but a joining master has
/// no API server yet. Adds (`begin`) or removes (`end`) a redirect to the first master.
async fn detour(provisioner: &Provisioner, verb: &str, title: &str) -> Result {
    if !provisioner.cluster.has_local_balancers() {
        return Ok(());
    }
    let first = provisioner.first_master().ip.to_string();
    let run_on = async |master: &Machine| {
        let args = [verb, &master.ip.to_string(), &first];
        let work = |_| provisioner.script(master, "detour", include_str!("detour.sh"), &args);
        provisioner.step(title, Some(master), TIMEOUT, work).await
    };
    let others = provisioner.cluster.masters().skip(1);
    try_join_all(others.map(run_on)).await.map(drop)
}

/// Finishes the setup of the joined masters, which now run an API server: starts kube-vip on them,
/// or removes their redirect.
pub(super) async fn configure_joined_masters(provisioner: &Provisioner) -> Result {
    let Some(binary) = &provisioner.recipe.load_balancer.kube_vip else {
        return detour(
            provisioner,
            "end",
            "remove the redirect to the first master",
        )
        .await;
    };
    let others = provisioner.cluster.masters().skip(1);
    try_join_all(others.map(|master| kube_vip(provisioner, master, binary)))
        .await
        .map(drop)
}

async fn kube_vip(provisioner: &Provisioner, master: &Machine, binary: &Path) -> Result {
    let work = |_| async {
        let install = [
            "install",
            "-m",
            "755",
            "/dev/stdin",
            "/usr/local/bin/kube-vip",
        ];
        provisioner
            .fleet
            .ssh(&master.name)?
            .command(install)
            .stdin_file(binary)
            .output()
            .await?;
        let [address, own_ip] =
            [provisioner.api_address().ip(), &master.ip].map(ToString::to_string);
        provisioner
            .script(
                master,
                "kube-vip",
                include_str!("kube-vip.sh"),
                &[&address, &own_ip],
            )
            .await
    };
    provisioner
        .step("install kube-vip", Some(master), TIMEOUT, work)
        .await
        .map(drop)
}
