//! Chooses the private network of a run. It must be free on this host.

use std::net::Ipv4Addr;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};

use ipnet::Ipv4Net;
use quorate_model::problem::Error;
use quorate_model::{Cluster, DEFAULT_NETWORK};
use quorate_remote::error::{MachineError, cannot};
use serde::Deserialize;

use super::finding::{Finding, Status, refuse_blocking};
use super::host::Host;
use super::provider::Provider;

#[derive(Debug, Deserialize)]
struct HostRoute {
    dst: String,
    #[serde(default)]
    dev: String,
}

const PART: &str = "network";
/// Where to look for a free network, beginning with [`DEFAULT_NETWORK`]. VirtualBox allows the
/// second range by default. The third is reserved for tests, and helps if a VPN has all private ones.
const RANGES: [&str; 3] = ["172.16.0.0/12", "192.168.56.0/21", "198.18.0.0/15"];

/// A network that no other run chooses until this is dropped. By then, the network of the machines
/// must exist.
///
/// It is an abstract socket, so other users see it too, and the kernel removes it even if this
/// process is killed.
#[derive(Debug)]
pub struct Reservation {
    _socket: UnixListener,
}

impl Reservation {
    fn of(network: Ipv4Net) -> Option<Self> {
        let name = SocketAddr::from_abstract_name(format!("quorate-{network}")).ok()?;
        Some(Self {
            _socket: UnixListener::bind_addr(&name).ok()?,
        })
    }
}

/// Reserves the network of a topology. If the user has not chosen one, moves the machines to the
/// first one that is free. If there is none, changes nothing: the check before the machines start
/// then says what is wrong.
pub async fn reserve(
    host: &Host,
    provider: &dyn Provider,
    cluster: &mut Cluster,
) -> Option<Reservation> {
    let pods = cluster.pod_subnet.filter(|_| cluster.disposable)?;
    if !cluster.any_network {
        return Reservation::of(cluster.network);
    }
    let routes = routes(host).await.ok()?;
    let is_usable = |network: &Ipv4Net| {
        !is_free(&routes, *network).blocks()
            && !overlap(*network, pods)
            && provider.allows(host, *network)
    };
    let mut usable = candidates()
        .skip_while(|network| *network != DEFAULT_NETWORK)
        .filter(is_usable);
    let (network, reservation) =
        usable.find_map(|network| Some((network, Reservation::of(network)?)))?;
    cluster.move_to(network);
    Some(reservation)
}

/// Reserves a network through which Quorate logs in to containers. It is as far as possible from
/// those that clusters use.
pub(super) async fn reserve_for_logins() -> Result<(Ipv4Net, Reservation), MachineError> {
    let routes = routes(&Host::here())
        .await
        .map_err(cannot("read the routes of this host"))?;
    let mut free = Vec::from_iter(candidates())
        .into_iter()
        .rev()
        .filter(|it| !is_free(&routes, *it).blocks());
    free.find_map(|network| Some((network, Reservation::of(network)?)))
        .ok_or_else(|| {
            let problem = format!("this host has routes to all of {}", RANGES.join(", "));
            MachineError::new(problem, "disconnect the VPN that uses them")
        })
}

fn candidates() -> impl Iterator<Item = Ipv4Net> {
    let subnets = |range: &&str| range.parse::<Ipv4Net>().ok()?.subnets(24).ok();
    RANGES.iter().filter_map(subnets).flatten()
}

/// Fails if machines cannot use the network.
pub(super) async fn check(network: Ipv4Net) -> Result<(), MachineError> {
    refuse_blocking(&[finding(&Host::here(), network).await])
}

/// Checks whether machines can use the network.
pub(super) async fn finding(host: &Host, network: Ipv4Net) -> Finding {
    match routes(host).await {
        Ok(routes) => is_free(&routes, network),
        Err(error) => {
            let found = format!("cannot read the routes of this host: {error}");
            Finding::new(
                PART,
                Status::Unusable,
                found,
                "check the output of `ip -json route`",
            )
        }
    }
}

fn is_free(routes: &[HostRoute], network: Ipv4Net) -> Finding {
    match routes
        .iter()
        .find(|route| destination(&route.dst).is_some_and(|other| overlap(network, other)))
    {
        None => Finding::ok(PART, format!("{network} is free")),
        Some(HostRoute { dst, dev, .. }) => {
            let found = format!(
                "{network} is in use on this host: there is a route to {dst} through {dev}"
            );
            let fix = "remove the cluster that uses it (`quorate runs --machines` lists all clusters), choose another network with `--network`, or \
                       name none: Quorate then takes a free one";
            Finding::new(PART, Status::Conflict, found, fix)
        }
    }
}

async fn routes(host: &Host) -> Result<Vec<HostRoute>, Error> {
    let output = host
        .run("ip", &["-json", "-4", "route", "show", "table", "all"])
        .await?;
    let mut routes: Vec<HostRoute> = serde_json::from_str(&output.stdout)?;
    // A broken VirtualBox must not stop other providers. Its own findings say what is wrong.
    if host.has("VBoxManage")
        && let Ok(output) = host.run("VBoxManage", &["list", "hostonlyifs"]).await
    {
        routes.extend(output.stdout.split("\n\n").filter_map(host_only));
    }
    Ok(routes)
}

/// A network of VirtualBox. There is no route to it while its interface is down, but Vagrant would
/// use it for new machines.
fn host_only(printed: &str) -> Option<HostRoute> {
    let value = |key| {
        Some(
            printed
                .lines()
                .find_map(|line| line.strip_prefix(key))?
                .trim(),
        )
    };
    let network = Ipv4Net::with_netmask(
        value("IPAddress:")?.parse().ok()?,
        value("NetworkMask:")?.parse().ok()?,
    )
    .ok()?;
    Some(HostRoute {
        dst: network.trunc().to_string(),
        dev: value("Name:")?.to_owned(),
    })
}

fn destination(text: &str) -> Option<Ipv4Net> {
    text.parse()
        .ok()
        .or_else(|| text.parse::<Ipv4Addr>().ok().map(Ipv4Net::from))
}

/// Anything larger than a `/8` is a part of the default route, which VPNs split to override it.
fn overlap(one: Ipv4Net, other: Ipv4Net) -> bool {
    other.prefix_len() >= 8 && (one.contains(&other) || other.contains(&one))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use quorate_builder::topology::LoadOptions;
    use quorate_engine::scenario::load_topology;

    use super::*;
    use crate::machine::providers::by_name;

    fn install(directory: &std::path::Path, program: &str, script: &str) {
        let path = directory.join(program);
        std::fs::write(&path, format!("#!/bin/sh\n{script}\n")).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
    }

    /// Moves machines to a network on a host with routes to these ones. Returns the network, and
    /// keeps it reserved.
    async fn reserve_on(used: &[&str], network: Option<&str>) -> (Ipv4Net, Option<Reservation>) {
        let directory = tempfile::tempdir().unwrap();
        let routes: Vec<String> = used
            .iter()
            .map(|used| format!(r#"{{"dst":"{used}","dev":"br-1"}}"#))
            .collect();
        install(
            directory.path(),
            "ip",
            &format!("echo '[{}]'", routes.join(",")),
        );
        let options = LoadOptions {
            network: network.map(|it| it.parse().unwrap()),
            ..LoadOptions::default()
        };
        let mut cluster = load_topology(None, &options).unwrap();
        let host = Host::at(directory.path(), directory.path());
        let docker = by_name("docker").unwrap();
        let reservation = reserve(&host, docker.as_ref(), &mut cluster).await;
        assert!(
            cluster
                .machines
                .values()
                .all(|machine| cluster.network.contains(&machine.ip))
        );
        (cluster.network, reservation)
    }

    #[tokio::test]
    async fn machines_get_the_first_network_that_is_free_and_that_no_other_run_is_about_to_use() {
        // Real runs on this host may use the same names for their reservations, but hardly the last
        // networks.
        let free = ["172.31.254.0/24", "172.31.255.0/24", "192.168.56.0/24"]
            .map(|it| it.parse::<Ipv4Net>().unwrap());
        let before: Vec<String> = (27..31)
            .map(|second| format!("172.{second}.0.0/16"))
            .collect();
        let lower = [
            "172.31.0.0/17",
            "172.31.128.0/18",
            "172.31.192.0/19",
            "172.31.224.0/20",
            "172.31.240.0/21",
        ];
        let last = ["172.31.248.0/22", "172.31.252.0/23"];
        let used: Vec<&str> = before
            .iter()
            .map(String::as_str)
            .chain(lower)
            .chain(last)
            .collect();
        let mut reserved = Vec::new();
        for expected in free {
            let (network, reservation) = reserve_on(&used, None).await;
            assert_eq!(network, expected);
            reserved.push(reservation.unwrap());
        }
        reserved.remove(0);
        assert_eq!(reserve_on(&used, None).await.0, free[0]);
    }

    #[tokio::test]
    async fn a_chosen_network_and_a_full_host_move_nothing() {
        let everything = ["172.16.0.0/12", "192.168.0.0/16", "198.18.0.0/15"];
        assert_eq!(
            reserve_on(&everything, Some("172.27.99.0/24")).await.0,
            "172.27.99.0/24".parse().unwrap()
        );
        let (network, reservation) = reserve_on(&everything, None).await;
        assert!(network == DEFAULT_NETWORK && reservation.is_none());
    }

    #[test]
    fn networks_overlap_if_one_contains_the_other() {
        let ours: Ipv4Net = "172.27.11.0/24".parse().unwrap();
        let cases = [
            ("172.27.11.0/24", true),
            ("172.27.11.128/25", true),
            ("172.27.0.0/16", true),
            ("172.27.11.1", true),
            ("172.27.12.0/24", false),
            ("0.0.0.0/0", false),
            ("128.0.0.0/1", false),
        ];
        for (other, expected) in cases {
            assert_eq!(
                overlap(ours, destination(other).unwrap()),
                expected,
                "{other}"
            );
        }
        assert!(destination("default").is_none());
    }

    #[tokio::test]
    async fn a_broken_virtualbox_does_not_block_other_providers() {
        let directory = tempfile::tempdir().unwrap();
        install(directory.path(), "ip", "echo []");
        install(directory.path(), "VBoxManage", "exit 1");
        let found = finding(
            &Host::at(directory.path(), directory.path()),
            DEFAULT_NETWORK,
        )
        .await;
        assert!(!found.blocks(), "{found:?}");
    }

    /// Recorded with VirtualBox 7.2.22.
    #[test]
    fn a_network_of_virtualbox_is_in_use() {
        let printed = "Name:            vboxnet0\nDHCP:            Disabled\nIPAddress:       172.27.11.1\n\
                       NetworkMask:     255.255.255.0\nStatus:          Down\n";
        let routes = [host_only(printed).unwrap()];
        assert!(is_free(&routes, "172.27.11.0/24".parse().unwrap()).blocks());
        assert!(!is_free(&routes, "172.27.12.0/24".parse().unwrap()).blocks());
        assert!(host_only("").is_none());
    }
}
