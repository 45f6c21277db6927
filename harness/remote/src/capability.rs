//! Optional provider and host features that some faults and options require.

/// A feature that not every provider or host supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Capability {
    /// Powering machines off and on.
    Power,
    /// Rebooting or resetting machines.
    Restart,
    /// Freezing machines.
    Pause,
    /// Unplugging a machine's network cable.
    Cable,
    /// Setting a machine's clock independently of the host's.
    OwnClock,
    /// Filtering outgoing packets with the nftables egress hook.
    EgressFilter,
    /// Limiting network bandwidth.
    NetworkRate,
    /// Delaying and dropping packets.
    NetworkDelay,
    /// Mounting a separate file system for etcd's data.
    SeparateDisk,
    /// Providing disks for pod volumes.
    Volumes,
    /// Losing unsynced data in a power cut.
    PowerLoss,
    /// Limiting disk write throughput.
    DiskRate,
}
