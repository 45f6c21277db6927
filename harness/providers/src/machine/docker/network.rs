//! Creates and names the two Docker networks of a run.

use ipnet::Ipv4Net;
use quorate_model::sha256;
use quorate_remote::error::MachineError;

use super::{LABEL, docker};
use crate::machine::site::MachineSite;

/// A Docker network that connects all machines of one run, and no other containers.
#[derive(Debug, Clone, Copy)]
pub(super) enum Network {
    /// Carries Quorate's ssh connections. Faults never affect this network.
    Login,
    /// Carries the cluster's traffic.
    Private,
}

impl Network {
    /// Returns the network's name, which must match `containers.rb.tmpl`. Docker assigns the
    /// default route to the network whose name sorts first.
    pub(super) fn name(self, site: &MachineSite) -> String {
        match self {
            Self::Login => format!("{}-login", site.prefix()),
            Self::Private => format!("{}-private", site.prefix()),
        }
    }

    /// Returns the name of the network's bridge interface on the host.
    pub(super) fn bridge(self, site: &MachineSite) -> String {
        format!("br-{:.12}", sha256(self.name(site)))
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
                "remove that network (see `docker network ls`), or choose another subnet with \
                 `--network`",
            )),
            Err(error) => Err(error.into()),
        }
    }
}
