//! The credentials of a cluster that somebody else built.

use std::path::PathBuf;

use quorate_model::problem::Error;
use quorate_model::{Attachment, Cluster, Layout, MachineName};
use quorate_remote::access::{Access, only_certificates};
use quorate_remote::fleet::Fleet;

use super::balancer;

/// Copies the credentials of an administrator and of a client of etcd from the machines.
pub(crate) async fn credentials(
    fleet: &Fleet,
    access: &Access,
    cluster: &Cluster,
    attachment: &Attachment,
) -> Result<(), Error> {
    let master = cluster.masters().next();
    let member = cluster.members().next();
    let Some((master, member)) = master.zip(member) else {
        return Err("the cluster file names no master, or no machine with etcd".into());
    };
    let kubeconfig = match &attachment.kubeconfig {
        Some(own) => own.clone(),
        None => kubeconfig(fleet, access, &master.name, cluster.layout).await?,
    };
    access.use_kubeconfig(&kubeconfig, &api(cluster, attachment).await?)?;
    std::fs::create_dir_all(access.etcd(""))?;
    let (directory, files) = cluster.layout.etcd;
    for (path, file) in files
        .into_iter()
        .zip(["ca.crt", "client.crt", "client.key"])
    {
        let path = format!("{directory}/{path}").replace("HOST", member.name.as_str());
        std::fs::write(access.etcd(file), read(fleet, &member.name, &path).await?)?;
    }
    Ok(())
}

/// Copies the certificates of an administrator from the kubeconfig on a master.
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

/// Reads a small file. The limit is for one that never ends.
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

/// The address that clients use for the API.
pub(crate) async fn api(cluster: &Cluster, attachment: &Attachment) -> std::io::Result<String> {
    match &attachment.api {
        Some(address) => Ok(address.clone()),
        None => {
            let servers = cluster
                .masters()
                .map(|master| (master.ip, cluster.api_port).into());
            Ok(format!(
                "https://{}",
                balancer::start(servers.collect()).await?
            ))
        }
    }
}
