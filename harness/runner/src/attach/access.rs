//! Fetches the credentials for an existing cluster and determines its API address.

use std::path::PathBuf;

use quorate_model::problem::Error;
use quorate_model::{Attachment, Cluster, Layout, MachineName};
use quorate_remote::access::{Access, only_certificates};
use quorate_remote::fleet::Fleet;

use super::balancer::{self, SeparatedMasters};

/// Copies the admin kubeconfig and the etcd client certificates from the machines into `access`.
pub(crate) async fn credentials(
    fleet: &Fleet,
    access: &Access,
    cluster: &Cluster,
    attachment: &Attachment,
    separated: &SeparatedMasters,
) -> Result<(), Error> {
    let master = cluster.masters().next();
    let member = cluster.members().next();
    let Some((master, member)) = master.zip(member) else {
        return Err("the cluster file must list a master and a machine that runs etcd".into());
    };
    let kubeconfig = match &attachment.kubeconfig {
        Some(path) => path.clone(),
        None => kubeconfig(fleet, access, &master.name, cluster.layout).await?,
    };
    access.use_kubeconfig(&kubeconfig, &api(cluster, attachment, separated).await?)?;
    std::fs::create_dir_all(access.etcd(""))?;
    let (directory, files) = cluster.layout.etcd;
    for (path, file) in files
        .into_iter()
        .zip(["ca.crt", "client.crt", "client.key"])
    {
        let path = format!("{directory}/{path}").replace("HOST", member.node_name());
        std::fs::write(access.etcd(file), read(fleet, &member.name, &path).await?)?;
    }
    Ok(())
}

/// Copies the admin certificates from a master's kubeconfig, and returns the path of the copy.
pub(super) async fn kubeconfig(
    fleet: &Fleet,
    access: &Access,
    master: &MachineName,
    layout: &Layout,
) -> Result<PathBuf, Error> {
    std::fs::write(
        access.identity(),
        only_certificates(&read(fleet, master, layout.kubeconfig).await?)?,
    )?;
    Ok(access.identity())
}

/// Reads up to 1 MiB of a file on a machine. The cap guards against endless files such as devices.
pub(crate) async fn read(
    fleet: &Fleet,
    machine: &MachineName,
    path: &str,
) -> Result<String, Error> {
    let read = fleet
        .ssh(machine)?
        .command(["head", "-c", "1048576", path])
        .output()
        .await;
    Ok(read
        .map_err(|error| format!("{machine}: cannot read {path}: {error}"))?
        .stdout)
}

/// Returns the API URL for clients. If the cluster file sets none, starts a local load balancer in
/// front of the masters.
pub(crate) async fn api(
    cluster: &Cluster,
    attachment: &Attachment,
    separated: &SeparatedMasters,
) -> std::io::Result<String> {
    match &attachment.api {
        Some(address) => Ok(address.clone()),
        None => {
            let servers = cluster
                .masters()
                .map(|master| (master.ip, cluster.api_port).into());
            Ok(format!(
                "https://{}",
                balancer::start(servers.collect(), separated).await?
            ))
        }
    }
}
