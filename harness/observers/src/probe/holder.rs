//! Finds the machine that announces an address, from the hardware address that ARP resolves it to.
//! This works for any layer 2 announcer, such as MetalLB, kube-vip, Cilium or keepalived.
//!
//! The host's own ARP cache shows where the probes' packets really go. If the host is not on the
//! machines' network, a healthy node resolves the address instead.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use quorate_model::MachineName;
use quorate_model::event::EventKind;
use quorate_remote::fleet::Fleet;
use tokio::time::Instant;

use super::node_ports::HealthyNodes;
use super::{ANSWER_TIMEOUT, ObserverContext, REPEAT};

const INTERVAL: Duration = Duration::from_millis(500);
/// The number of nodes to ask. The holder does not answer its own ARP requests.
const WITNESSES: usize = 2;
/// The flags of an unresolved entry in `/proc/net/arp`. See arp(7).
const INCOMPLETE: &str = "0x0";

/// Follows one address.
pub(super) struct HolderFinder {
    address: Ipv4Addr,
    fleet: Arc<Fleet>,
    nodes: HealthyNodes,
    context: ObserverContext,
    /// The machine that has each hardware address.
    owners: BTreeMap<String, MachineName>,
    owners_read_at: Option<Instant>,
}

impl HolderFinder {
    pub(super) fn new(
        address: Ipv4Addr,
        fleet: &Arc<Fleet>,
        nodes: &HealthyNodes,
        context: &ObserverContext,
    ) -> Self {
        Self {
            address,
            fleet: Arc::clone(fleet),
            nodes: nodes.clone(),
            context: context.clone(),
            owners: BTreeMap::new(),
            owners_read_at: None,
        }
    }

    /// Records each change of the holder. An address that no machine has ever announced, such as
    /// that of a hardware load balancer, records nothing.
    pub(super) async fn watch(mut self) {
        let mut ticks = self.context.ticks(INTERVAL);
        let mut last = None;
        loop {
            ticks.tick().await;
            let holder = self.find().await;
            if holder != last {
                self.context.recorder.record(EventKind::AddressHolder {
                    address: self.address.to_string(),
                    machine: holder.clone(),
                });
                last = holder;
            }
        }
    }

    /// Returns the machine that answers for the address now.
    pub(super) async fn find(&mut self) -> Option<MachineName> {
        let cache = std::fs::read_to_string("/proc/net/arp").unwrap_or_default();
        let hardware = match cached(&cache, self.address) {
            Some(entry) => entry?.to_owned(),
            None => self.ask_nodes().await?,
        };
        // A container gets a new hardware address when it restarts.
        let may_be_new = self.owners_read_at.is_none_or(|at| at.elapsed() > REPEAT);
        if !self.owners.contains_key(&hardware) && may_be_new {
            self.read_owners().await;
        }
        self.owners.get(&hardware).cloned()
    }

    async fn ask_nodes(&self) -> Option<String> {
        let nodes = self.nodes.borrow().clone();
        for node in nodes.iter().take(WITNESSES) {
            let arguments = [&self.address.to_string(), &node.ip.to_string()];
            let script = include_str!("resolve-address.sh");
            let output = self
                .run(&node.name, script, &arguments.map(String::as_str))
                .await;
            if let Some(hardware) = output.split_whitespace().next() {
                return Some(hardware.to_owned());
            }
        }
        None
    }

    async fn read_owners(&mut self) {
        let names = Vec::from_iter(self.fleet.machines().map(|machine| machine.name.clone()));
        let each = names.iter();
        let each = each.map(|name| self.run(name, "cat /sys/class/net/*/address", &[]));
        for (name, output) in names.iter().zip(join_all(each).await) {
            let owned = output.lines().map(|line| (line.to_owned(), name.clone()));
            self.owners.extend(owned);
        }
        self.owners_read_at = Some(Instant::now());
    }

    /// Returns the output of a script, or nothing if the machine does not respond.
    async fn run(&self, machine: &MachineName, script: &str, arguments: &[&str]) -> String {
        let Ok(ssh) = self.fleet.ssh(machine) else {
            return String::new();
        };
        let script = ssh.script(script, arguments);
        let script = script.timeout(self.fleet.timeout(ANSWER_TIMEOUT));
        let output = script.run_async(&self.context.cancel).await;
        output.map_or_default(|output| output.stdout)
    }
}

/// Looks up an address in the text of `/proc/net/arp`. Returns `Some(None)` if the address is on the
/// host's network, but nothing answers for it.
fn cached(cache: &str, address: Ipv4Addr) -> Option<Option<&str>> {
    cache.lines().find_map(|line| {
        let [ip, _, flags, hardware, ..] = Vec::from_iter(line.split_whitespace())[..] else {
            return None;
        };
        (ip.parse() == Ok(address)).then_some((flags != INCOMPLETE).then_some(hardware))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cached_distinguishes_unanswered_from_unknown_addresses() {
        let cache = "\
IP address       HW type     Flags       HW address            Mask     Device
192.0.2.240      0x1         0x2         02:00:00:00:00:01     *        br0
192.0.2.24       0x1         0x0         02:00:00:00:00:02     *        br0
";
        let of = |last| cached(cache, Ipv4Addr::new(192, 0, 2, last));
        assert_eq!(of(240), Some(Some("02:00:00:00:00:01")));
        assert_eq!(of(24), Some(None));
        assert_eq!(of(2), None);
    }
}
