//! The network cable of a container: the host's end of the veth pair that connects it to the run's
//! network.
//!
//! `docker network disconnect` is no alternative: the interface would get a new name and lose its
//! routes.

use ipnet::Ipv4Net;
use quorate_remote::error::MachineError;
use quorate_remote::power::Link;
use quorate_remote::process::Command;
use serde::Deserialize;

use super::docker;
use crate::root;

// The states of a bridge's port, see bridge(8).
const PORT_DISABLED: &str = "0";
const PORT_FORWARDING: &str = "3";

/// An interface as `ip -json` prints it.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Interface {
    ifindex: u32,
    ifname: String,
    /// The `ifindex` of the other end of a veth pair.
    link_index: u32,
    operstate: String,
    flags: Vec<String>,
}

impl Interface {
    /// Finds the host's interface that connects a container to a network.
    pub(super) async fn find(id: &str, network: Ipv4Net) -> Result<Self, MachineError> {
        let network = network.to_string();
        let show = [
            "exec", id, "ip", "-json", "-4", "address", "show", "to", &network,
        ];
        let inside = interfaces(docker(show)).await?;
        let end = inside
            .iter()
            .map(|interface| interface.link_index)
            .find(|index| *index != 0);
        let mut host = interfaces(Command::new("ip").args(["-json", "link", "show"]))
            .await?
            .into_iter();
        host.find(|interface| Some(interface.ifindex) == end).ok_or_else(|| {
            let fix = "make sure that the Docker daemon runs on this host, not in a container or a virtual machine";
            MachineError::new(format!("no interface of this host connects container {id} to {network}"), fix)
        })
    }

    /// Plugs in or pulls the cable.
    pub(super) async fn set(&self, up: bool) -> Result<(), MachineError> {
        let state = if up { "up" } else { "down" };
        root::command("ip")
            .args(["link", "set", "dev", &self.ifname, state])
            .output()
            .await?;
        Ok(())
    }

    /// Lets the host's bridge forward or drop the machine's packets. Unlike a pulled cable, this is
    /// not visible on the machine.
    pub(super) async fn set_forwarding(&self, forwards: bool) -> Result<(), MachineError> {
        // The bridge forwards again by itself when a link comes up.
        if self.operstate != "UP" {
            return Ok(());
        }
        let state = if forwards {
            PORT_FORWARDING
        } else {
            PORT_DISABLED
        };
        // After `ip link set`, the kernel would enable the port again at once.
        root::command("bridge")
            .args(["link", "set", "dev", &self.ifname, "state", state])
            .output()
            .await?;
        Ok(())
    }

    /// Whether the cable is plugged in.
    pub(super) fn link(&self) -> Link {
        let Self {
            ifname,
            operstate,
            flags,
            ..
        } = self;
        let proof = format!("the host's {ifname} is {operstate} ({})", flags.join(","));
        Link {
            up: flags.iter().any(|flag| flag == "UP"),
            proof,
        }
    }
}

async fn interfaces(command: Command) -> Result<Vec<Interface>, MachineError> {
    let output = command.output().await?;
    serde_json::from_str(&output.stdout).map_err(|error| {
        MachineError::new(
            format!("cannot read the network interfaces: {error}"),
            "check the output of `ip -json link`",
        )
    })
}
