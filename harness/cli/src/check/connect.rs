//! Connects to a cluster for `quorate check`, and reads its snapshot.
//!
//! Unlike a run, this takes no lock and writes only to a temporary directory on this host.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use futures::future::join_all;
use kube::Config;
use kube::config::{Kubeconfig, KubeconfigError};
use quorate_attach::{kubeconfig_problem, read_only_fleet};
use quorate_inspect::{ApiServers, Dump, Inspection, Machines, Objects};
use quorate_model::problem::{Error, Problem};
use quorate_model::snapshot::{Snapshot, Unchecked};
use quorate_model::timeouts::timeout_multiplier;
use quorate_model::{Attachment, Cluster, Machine, UserKubeconfig};
use quorate_providers::machine::existing::ExistingMachines;
use quorate_remote::access::{client_for, direct_config, only_certificates};
use quorate_remote::fleet::Fleet;
use quorate_remote::ssh::Ssh;
use quorate_remote::{kubeconfig, proxy};
use quorate_runner::cluster::persistent::PersistentCluster;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// The timeout for one API request. It exceeds the default admission webhook timeout of 10 s.
const API_TIMEOUT: Duration = Duration::from_secs(12);
/// The longest time for which a busy API server may put off one request.
const API_PATIENCE: Duration = Duration::from_mins(5);
/// The timeout for reading all machines.
const MACHINES_TIMEOUT: Duration = Duration::from_secs(30);

/// The machines with their ssh connections, and the cluster that they form.
type Connections<'a> = (Vec<(&'a Machine, Option<Ssh>)>, &'a Cluster);

async fn load(credentials: &UserKubeconfig) -> Result<Config, KubeconfigError> {
    proxy::config_with_proxy(kubeconfig::select(credentials)?).await
}

async fn load_file(path: &Path) -> Result<Config, KubeconfigError> {
    direct_config(kubeconfig::read(path)?).await
}

/// Reads the cluster that a kubeconfig points to. For the persistent cluster, also reads the
/// machines. If no kubeconfig exists, falls back to in-cluster credentials, and then to the
/// persistent cluster.
///
/// # Errors
/// Fails if there are no usable credentials. Failed requests are listed in the snapshot instead.
pub(super) async fn with_kubeconfig(
    credentials: &UserKubeconfig,
) -> Result<(Snapshot, Objects), Error> {
    let persistent = PersistentCluster::find().ok().flatten();
    let persistent = persistent.and_then(|cluster| cluster.for_reading());
    let persistent_config = match &persistent {
        Some((_, kubeconfig, _)) => load_file(kubeconfig).await.ok(),
        None => None,
    };
    let is_chosen = credentials.is_explicit() || std::env::var_os("KUBECONFIG").is_some();
    let config = match load(credentials).await {
        Err(error) if !is_chosen && is_missing(&error) => {
            let fallback = Config::incluster()
                .ok()
                .or_else(|| persistent_config.clone());
            fallback.ok_or(error)
        }
        loaded => loaded,
    };
    let mut config = config.map_err(|error| kubeconfig_problem(&error))?;

    let is_persistent = persistent_config.is_some_and(|other| other.root_cert == config.root_cert);
    let (true, Some((cluster, _, logins))) = (is_persistent, persistent) else {
        return read(config, None).await;
    };
    // The persistent cluster runs on this host.
    config.proxy_url = None;
    let sockets = tempfile::tempdir()?;
    let connect = |machine: &Machine| Ssh::new(&machine.name, &logins, sockets.path());
    let connections: Vec<_> = cluster.machines.values().map(connect).collect();
    let machines = cluster
        .machines
        .values()
        .zip(connections.iter().cloned().map(Some));
    let snapshot = read(config, Some((machines.collect(), &cluster))).await;
    join_all(connections.iter().map(Ssh::close)).await;
    snapshot
}

/// Reads a cluster's API and, over ssh, the machines in its cluster file. Unless `credentials` sets
/// a kubeconfig or context, the credentials come from the cluster file or from a master.
///
/// # Errors
/// Fails if there are no usable credentials, or if they belong to another cluster.
pub(super) async fn with_cluster_file(
    cluster: &Cluster,
    credentials: &UserKubeconfig,
) -> Result<(Snapshot, Objects), Error> {
    let attachment = cluster.attachment().ok_or("expected a cluster file")?;
    let temp = tempfile::tempdir()?;
    let machines = ExistingMachines::new(attachment, cluster)?;
    let fleet = read_only_fleet(machines, cluster, temp.path())?;
    let snapshot = read_fleet(&fleet, attachment, credentials).await;
    fleet.close().await;
    snapshot
}

/// Reads a cluster from the output of `kubectl get`.
pub(super) async fn with_dump(dump: Dump) -> (Snapshot, Objects) {
    let inspection = Inspection {
        url: String::new(),
        api: ApiServers::of_dump(dump),
        namespaces: BTreeSet::new(),
        machines: None,
    };
    inspection.read_with_dry_runs().await
}

/// Returns a client for the API of an existing cluster, with the cluster file's credentials.
pub(crate) async fn api_of(cluster: &Cluster) -> Result<ApiServers, Error> {
    let attachment = cluster.attachment().ok_or("expected a cluster file")?;
    let temp = tempfile::tempdir()?;
    let machines = ExistingMachines::new(attachment, cluster)?;
    let fleet = read_only_fleet(machines, cluster, temp.path())?;
    let cancel = CancellationToken::new();
    let masters = cluster.masters();
    join_all(masters.map(|master| fleet.connect_to(&master.name, Duration::ZERO, &cancel))).await;
    let config = config_from_cluster_file(&fleet, attachment).await;
    fleet.close().await;
    let client = client_for(config?.ok_or("cannot log in to any master")?)?;
    Ok(ApiServers::new(
        vec![client],
        API_TIMEOUT * timeout_multiplier(),
    ))
}

async fn read_fleet(
    fleet: &Fleet,
    attachment: &Attachment,
    credentials: &UserKubeconfig,
) -> Result<(Snapshot, Objects), Error> {
    let cancel = CancellationToken::new();
    let logins = fleet
        .machines()
        .map(|machine| fleet.connect_to(&machine.name, Duration::ZERO, &cancel));
    let logins = join_all(logins).await;
    let first_error = (fleet.machines().zip(&logins))
        .filter(|(machine, _)| fleet.cluster().has_ssh(&machine.name))
        .find_map(|(_, login)| Some(login.as_ref().err()?.to_string()));

    let config = if credentials.is_explicit() {
        load(credentials)
            .await
            .map_err(|error| kubeconfig_problem(&error))?
    } else {
        let config = config_from_cluster_file(fleet, attachment).await?;
        config.ok_or_else(|| first_error.clone().unwrap_or_default())?
    };
    let machines = fleet.machines().zip(logins.into_iter().map(Result::ok));
    let (mut snapshot, objects) = read(config, Some((machines.collect(), fleet.cluster()))).await?;
    if !credentials.is_explicit() && attachment.api.is_none() {
        // Quorate picked this master, so its URL does not show which endpoint clients use.
        snapshot.api = None;
    }
    if let Some(reason) = first_error
        .as_deref()
        .and_then(|error| error.lines().next())
    {
        snapshot
            .unknown
            .push(Unchecked::new("unreachable machines", reason));
    }
    require_same_cluster(&snapshot)?;
    Ok((snapshot, objects))
}

/// Loads the cluster file's kubeconfig, or else a master's. Returns `None` if a master is needed
/// and none is reachable over ssh.
async fn config_from_cluster_file(
    fleet: &Fleet,
    attachment: &Attachment,
) -> Result<Option<Config>, Error> {
    let cluster = fleet.cluster();
    let reachable = cluster
        .masters()
        .find(|master| fleet.ssh(&master.name).is_ok());
    let mut config = match (&attachment.kubeconfig, reachable) {
        (Some(own), _) => {
            let load = async { direct_config(kubeconfig::select(own)?).await };
            load.await.map_err(|error| kubeconfig_problem(&error))?
        }
        (None, Some(master)) => {
            let text = quorate_attach::read(fleet, &master.name, cluster.layout.kubeconfig).await?;
            let kubeconfig = Kubeconfig::from_yaml(&only_certificates(&text)?)?;
            direct_config(kubeconfig).await?
        }
        (None, None) => return Ok(None),
    };
    let direct = reachable.map(|master| format!("https://{}:{}", master.ip, cluster.api_port));
    if let Some(url) = attachment.api.clone().or(direct) {
        config.cluster_url = url.parse()?;
    }
    Ok(Some(config))
}

async fn read(
    config: Config,
    machines: Option<Connections<'_>>,
) -> Result<(Snapshot, Objects), Error> {
    let cancel = CancellationToken::new();
    let url = without_credentials(&config.cluster_url.to_string());
    // An exec plugin may prompt the user, so create the client before any deadline starts.
    let client = client_for(config)?;
    let inspection = Inspection {
        url: url.trim_end_matches('/').to_owned(),
        api: ApiServers::new(vec![client], API_TIMEOUT * timeout_multiplier())
            .with_patience(API_PATIENCE),
        namespaces: BTreeSet::new(),
        machines: machines.map(|(all, cluster)| Machines {
            silent: Default::default(),
            all,
            cluster,
            activity: None,
            deadline: Instant::now() + MACHINES_TIMEOUT * timeout_multiplier(),
            cancel: &cancel,
        }),
    };
    Ok(inspection.read_with_dry_runs().await)
}

fn without_credentials(url: &str) -> String {
    match (url.split_once("://"), url.rsplit_once('@')) {
        (Some((scheme, _)), Some((_, rest))) => format!("{scheme}://{rest}"),
        _ => url.to_owned(),
    }
}

/// Fails if the API and the machines belong to different clusters, which would cause false
/// findings.
fn require_same_cluster(snapshot: &Snapshot) -> Result<(), Problem> {
    let mut addresses = snapshot.nodes.iter().flat_map(|node| &node.addresses);
    let is_known = |address: &str| {
        snapshot.addresses.contains_key(address)
            || snapshot.addresses.values().any(|known| known == address)
    };
    let mut names = snapshot.nodes.iter().map(|node| node.name.as_str());
    if snapshot.nodes.is_empty() || names.any(is_known) || addresses.any(|it| is_known(it)) {
        return Ok(());
    }
    Err(Problem::new(
        "no node in the API matches a machine in the cluster file",
        "use the kubeconfig and context of the cluster that the file describes",
    ))
}

fn is_missing(error: &KubeconfigError) -> bool {
    match error {
        KubeconfigError::ReadConfig(cause, _) => cause.kind() == ErrorKind::NotFound,
        other => matches!(other, KubeconfigError::FindPath),
    }
}

#[cfg(test)]
mod tests {
    use quorate_model::snapshot::NodeSnapshot;

    use super::*;

    #[test]
    fn require_same_cluster_matches_nodes_by_name_or_address() {
        for (name, address, is_same) in [
            ("master1", "198.51.100.1", true),
            ("other", "192.0.2.1", true),
            ("other", "198.51.100.1", false),
        ] {
            let snapshot = Snapshot {
                addresses: [("master1".into(), "192.0.2.1".to_owned())].into(),
                nodes: vec![NodeSnapshot {
                    name: name.into(),
                    addresses: vec![address.to_owned()],
                    ..NodeSnapshot::default()
                }],
                ..Snapshot::default()
            };
            assert_eq!(require_same_cluster(&snapshot).is_ok(), is_same);
        }
    }
}
