//! The fence around containers: a table in the packet filter of the host, where the machines cannot
//! change it. See docs/decisions/0050.
//!
//! Its rules are saved in the run's directory before they are loaded, and deleted after the table is gone.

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
    let rules = render(include_str!("firewall.nft"), values).map_err(cannot("render the fence"))?;
    std::fs::write(file(&site.directory), rules).map_err(cannot("save the fence"))?;
    load(site).await
}

/// Loads the saved rules, for example after the host has reloaded its firewall.
pub(in crate::machine) async fn load(site: &MachineSite) -> Result<(), MachineError> {
    let rules = std::fs::read_to_string(file(&site.directory)).map_err(cannot("read the fence"))?;
    let loaded = root::command("nft").arg(rules).label("nft").output().await;
    loaded.map(drop).map_err(|error| {
        MachineError::new(
            format!("cannot fence the machines in: {error}"),
            "run `quorate setup`. If the kernel was upgraded, reboot this host",
        )
    })
}

/// Removes the fence of the run in `directory`, if it has one. Its machines must be gone.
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
            Err(cannot("remove the fence")(error))
        }
        _ => std::fs::remove_file(file(directory)).map_err(cannot("delete the rules of the fence")),
    }
}

fn file(directory: &Path) -> PathBuf {
    directory.join("firewall.nft")
}
