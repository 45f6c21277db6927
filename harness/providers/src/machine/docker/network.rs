//! The two Docker networks of a run.

use ipnet::Ipv4Net;
use quorate_remote::error::MachineError;
use sha2::{Digest, Sha256};

use super::{LABEL, docker};
use crate::machine::site::MachineSite;

/// A network that all machines of a run are on, and no other container.
#[derive(Debug, Clone, Copy)]
pub(super) enum Network {
    /// Quorate logs in through this one. No fault acts on it.
    Login,
    /// The cluster uses this one.
    Private,
}

impl Network {
    /// Its name, as in containers.rb.tmpl. Docker gives the default route to the name that sorts first.
    pub(super) fn name(self, site: &MachineSite) -> String {
        match self {
            Self::Login => format!("{}-login", site.prefix()),
            Self::Private => format!("{}-private", site.prefix()),
        }
    }

    /// The name of its interface on this host.
    pub(super) fn bridge(self, site: &MachineSite) -> String {
        format!("br-{:.12x}", Sha256::digest(self.name(site)))
    }

    pub(super) async fn create(
        self,
        site: &MachineSite,
        subnet: Ipv4Net,
    ) -> Result<(), MachineError> {
        let create = docker(["network", "create", "--driver=bridge"]).args([
            format!("--label={LABEL}={}", site.prefix()),
            format!("--subnet={subnet}"),
            format!("--opt=com.docker.network.bridge.name={}", self.bridge(site)),
            self.name(site),
        ]);
        match create.output().await {
            Ok(_) => Ok(()),
            Err(error) if error.mentions("overlaps") => Err(MachineError::new(
                format!("{subnet} is in use by another Docker network"),
                "remove it (`docker network ls` lists all networks), or choose another one with `--network`",
            )),
            Err(error) => Err(error.into()),
        }
    }
}
