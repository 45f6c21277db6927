//! Checks whether the host has enough memory for a cluster's machines.

use quorate_model::Cluster;
use quorate_model::text::gib;

use super::finding::{HostCheck, Status};
use super::host::Host;

/// Compares available memory with the machines' total memory. `shortage` is the status to report if
/// there is not enough: virtual machines soon use their full allocation, but containers do not.
pub(super) fn findings(host: &Host, cluster: &Cluster, shortage: Status) -> Option<HostCheck> {
    let part = "memory";
    let free = free(host)?;
    let needed = cluster.memory();
    let and = if free >= needed { "and" } else { "but only" };
    let found = format!(
        "{} needs up to {}, {and} {} is free",
        cluster.name,
        gib(needed),
        gib(free)
    );
    if free >= needed {
        return Some(HostCheck::ok(part, found));
    }
    let fix = "stop other processes, remove other clusters (see `quorate runs --machines`), or \
        reduce `memory` in the topology";
    Some(HostCheck::new(part, shortage, found, fix))
}

/// Returns the bytes of memory available without swapping (`MemAvailable`), or `None` if unknown.
pub fn free(host: &Host) -> Option<u64> {
    available(&host.read("/proc/meminfo")?)
}

fn available(meminfo: &str) -> Option<u64> {
    let line = meminfo
        .lines()
        .find_map(|line| line.strip_prefix("MemAvailable:"))?;
    Some(line.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()? * 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn available_reads_mem_available_in_bytes() {
        let meminfo =
            "MemTotal:       24683536 kB\nMemFree:         1000 kB\nMemAvailable:    2048 kB\n";
        assert_eq!(available(meminfo), Some(2048 * 1024));
        assert_eq!(available("MemTotal: 1 kB\n"), None);
    }
}
