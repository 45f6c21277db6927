//! The egress firewall for containers. It is an nftables table on the host, so that machines cannot
//! modify or flush it.
//!
//! The rules file is written to the run directory before loading, and deleted only after the table
//! is removed. Cleanup uses the file to tell whether a table may exist.

use std::path::{Path, PathBuf};

use minijinja::context;
use minijinja::value::Serde;
use quorate_remote::error::{MachineError, cannot};
use quorate_remote::template::render;

use super::network::Network;
use crate::machine::firewall::Destination;
use crate::machine::site::MachineSite;
use crate::root;

/// Saves and loads the rules. The networks need not exist yet.
pub(in crate::machine) async fn enable(
    site: &MachineSite,
    allowed: &[Destination],
) -> Result<(), MachineError> {
    let values = context! {
        table => site.prefix(),
        login => Network::Login.bridge(site),
        private => Network::Private.bridge(site),
        allowed => Serde(allowed),
    };
    let rules = render(include_str!("firewall.nft"), values)
        .map_err(cannot("render the egress firewall rules"))?;
    std::fs::write(file(&site.directory), rules)
        .map_err(cannot("save the egress firewall rules"))?;
    load(site).await
}

/// Loads the saved rules, for example after the host has reloaded its firewall.
pub(in crate::machine) async fn load(site: &MachineSite) -> Result<(), MachineError> {
    let rules = std::fs::read_to_string(file(&site.directory))
        .map_err(cannot("read the egress firewall rules"))?;
    let loaded = root::command("nft").arg(rules).label("nft").output().await;
    loaded.map(drop).map_err(|error| {
        MachineError::new(
            format!("cannot load the egress firewall: {error}"),
            "run `quorate setup`. If the kernel was upgraded, reboot this host",
        )
    })
}

/// Removes the firewall of the run in `directory`, if any. Remove the run's machines first.
pub(in crate::machine) async fn remove(directory: &Path, table: &str) -> Result<(), MachineError> {
    if !file(directory).exists() {
        return Ok(());
    }
    match root::command("nft")
        .args(["delete", "table", "inet", table])
        .output()
        .await
    {
        Err(error) if !error.mentions("No such file") && !error.mentions("not supported") => {
            Err(cannot("remove the egress firewall")(error))
        }
        _ => std::fs::remove_file(file(directory))
            .map_err(cannot("delete the egress firewall rules")),
    }
}

fn file(directory: &Path) -> PathBuf {
    directory.join("firewall.nft")
}
