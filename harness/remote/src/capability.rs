//! Optional features of providers and hosts that some faults and options need.

/// A feature that not every provider or host supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Capability {
    /// Switching machines off and on.
    Power,
    /// Restarting machines, from outside or from inside.
    Restart,
    /// Freezing machines.
    Pause,
    /// Pulling the network cables of machines.
    Cable,
    /// Machines with their own clock.
    OwnClock,
    /// Filtering outgoing packets with the egress hook of nftables.
    EgressFilter,
    /// Limiting the rate of network traffic.
    NetworkRate,
    /// Delaying and dropping packets.
    NetworkDelay,
    /// A separate file system for etcd's data.
    SeparateDisk,
    /// Disks for the volumes of pods.
    Volumes,
    /// Losing unsynced data in a power cut.
    PowerLoss,
    /// Limiting the rate of disk writes.
    DiskRate,
}
