//! Destinations that the egress firewall of a disposable cluster allows.

use std::fmt;
use std::net::Ipv4Addr;
use std::num::NonZeroU16;

use ipnet::Ipv4Net;
use serde::Serialize;

/// An address range outside the cluster that machines and pods may connect to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Destination {
    /// The allowed addresses. A single address is a `/32`.
    pub network: Ipv4Net,
    /// The allowed TCP and UDP port, or `None` to allow all traffic.
    pub port: Option<NonZeroU16>,
}

impl Destination {
    /// Parses `192.0.2.7`, `192.0.2.7:5432` or `192.0.2.0/24:443`. Returns `None` for host names,
    /// IPv6 addresses, and networks with host bits set.
    pub fn parse(text: &str) -> Option<Self> {
        let (addresses, port) = match text.split_once(':') {
            Some((addresses, port)) => (addresses, Some(port.parse().ok()?)),
            None => (text, None),
        };
        let network: Ipv4Net = match addresses.parse::<Ipv4Addr>() {
            Ok(address) => address.into(),
            Err(_) => addresses.parse().ok()?,
        };
        (network == network.trunc()).then_some(Self { network, port })
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.network.to_string().trim_end_matches("/32"))?;
        self.port.map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_accepts_an_address_or_network_with_optional_port() {
        for good in [
            "192.0.2.7",
            "192.0.2.7:5432",
            "192.0.2.0/24:443",
            "0.0.0.0/0",
        ] {
            assert_eq!(Destination::parse(good).unwrap().to_string(), good);
        }
        for bad in [
            "db.example.com",
            "192.0.2.7/24",
            "192.0.2.7:0",
            "192.0.2.7:",
            "::1",
        ] {
            assert_eq!(Destination::parse(bad), None, "{bad}");
        }
    }
}
