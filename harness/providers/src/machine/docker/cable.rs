//! Simulates a container's network cable by controlling the host end of its veth pair.
//!
//! `docker network disconnect` is unsuitable: after reconnecting, the container's interface has a
//! new name and no routes.

use ipnet::Ipv4Net;
use quorate_remote::error::MachineError;
use quorate_remote::power::Link;
use quorate_remote::process::Command;
use serde::Deserialize;

use super::docker;
use crate::root;

// Bridge port states, from bridge(8).
const PORT_DISABLED: &str = "0";
const PORT_FORWARDING: &str = "3";

/// A network interface, as reported by `ip -json`.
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
    /// Finds the host interface that connects container `id` to `network`.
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
            let fix = "run the Docker daemon directly on this host, not in a container or virtual machine";
            MachineError::new(format!("cannot find the host interface that connects container {id} to {network}"), fix)
        })
    }

    /// Sets the link up or down, like plugging in or unplugging a cable.
    pub(super) async fn set(&self, up: bool) -> Result<(), MachineError> {
        let state = if up { "up" } else { "down" };
        root::command("ip")
            .args(["link", "set", "dev", &self.ifname, state])
            .output()
            .await?;
        Ok(())
    }

    /// Makes the host's bridge forward or drop the machine's packets. Unlike unplugging, this does
    /// not change the link state that the machine sees.
    pub(super) async fn set_forwarding(&self, forwards: bool) -> Result<(), MachineError> {
        // The bridge resumes forwarding automatically when the link comes back up.
        if self.operstate != "UP" {
            return Ok(());
        }
        let state = if forwards {
            PORT_FORWARDING
        } else {
            PORT_DISABLED
        };
        // Use `bridge`: after `ip link set`, the kernel would re-enable the port immediately.
        root::command("bridge")
            .args(["link", "set", "dev", &self.ifname, "state", state])
            .output()
            .await?;
        Ok(())
    }

    /// Returns the current link state.
    pub(super) fn link(&self) -> Link {
        let Self {
            ifname,
            operstate,
            flags,
            ..
        } = self;
        let proof = format!(
            "host interface {ifname} is {operstate} ({})",
            flags.join(",")
        );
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
            format!("cannot parse the list of network interfaces: {error}"),
            "check the output of `ip -json link`",
        )
    })
}
