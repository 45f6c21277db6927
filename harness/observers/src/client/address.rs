//! The address of a server that a client connects to.

/// A host and port, as written in the scenario.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    /// The name of a Service or a machine, or an IP address.
    pub host: String,
    /// The TCP port.
    pub port: u16,
}
