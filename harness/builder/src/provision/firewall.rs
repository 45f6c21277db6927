//! Installs the egress firewall inside each machine.
//!
//! This layer works with every provider, and can attribute a blocked packet to a pod. The Docker
//! provider adds a second layer on the host, which nothing inside a machine can disable.

use std::cmp::Reverse;
use std::time::Duration;

use futures::future::try_join_all;
use ipnet::Ipv4Net;
use minijinja::context;
use minijinja::value::Serde;
use quorate_providers::machine::firewall::Destination;
use quorate_remote::template::render;

use crate::provisioner::{Provisioner, Result};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the `allowed` destinations (paired with `true`) and the networks `inside` the cluster
/// (`false`), most specific first. The order matters because an allowed server may have an address
/// in the Service subnet.
fn rules(allowed: &[Destination], inside: &[Ipv4Net]) -> Vec<(Destination, bool)> {
    let inside = inside.iter().map(|&network| Destination {
        network,
        port: None,
    });
    let allowed = allowed.iter().map(|to| (*to, true));
    let mut rules: Vec<_> = inside.map(|to| (to, false)).chain(allowed).collect();
    rules.sort_by_key(|(to, _)| Reverse(to.network.prefix_len()));
    rules
}

/// Enables the firewall on all machines, immediately and at every boot.
pub(super) async fn enable(provisioner: &Provisioner) -> Result {
    let cluster = &provisioner.cluster;
    let kubernetes = &provisioner.recipe.kubernetes;
    let services = kubernetes.kubeadm.service_subnet();
    let inside = [cluster.network, kubernetes.pod_subnet, services];
    let values = context! {
        host => cluster.host_address().to_string(),
        services => services.to_string(),
        rules => Serde(rules(&provisioner.recipe.allowed_egress, &inside)),
    };
    let rules = render(include_str!("firewall.nft"), values)?;
    let files = [rules.as_str(), include_str!("firewall.service")];
    let machines = cluster.machines.values();
    let tasks = machines.map(|machine| {
        provisioner.script(machine, "firewall", include_str!("firewall.sh"), &files)
    });
    provisioner
        .step("enable the egress firewall", None, TIMEOUT, |_| {
            try_join_all(tasks)
        })
        .await
        .map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs `firewall.sh` with `route` as the only link route, and returns its rules or its error.
    fn rules_with_route(route: &str) -> std::result::Result<String, String> {
        let directory = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(directory.path().join("etc/systemd/system")).unwrap();
        let stubs = r#"
            systemctl() { :; }
            nft() { cat "$2"; }
            ip() {
              case $* in
                *default) echo 'default via 10.0.2.2 dev enp0s3 proto dhcp src 10.0.2.15 metric 1002' ;;
                *'dev enp0s3 scope link'*) echo "$ROUTE" ;;
              esac
            }
        "#;
        let script = stubs.to_owned() + &include_str!("firewall.sh").replace("/etc/", "etc/");
        let output = std::process::Command::new("bash")
            .args(["-c", &script, "firewall.sh", "", ""])
            .env("ROUTE", route)
            .current_dir(directory.path())
            .output()
            .unwrap();
        if output.status.success() {
            Ok(String::from_utf8(output.stdout).unwrap())
        } else {
            Err(String::from_utf8(output.stderr).unwrap())
        }
    }

    #[test]
    fn script_finds_the_login_network_with_any_dhcp_client() {
        for route in [
            "10.0.2.0/24 proto kernel src 10.0.2.15",
            "10.0.2.0/24 proto dhcp src 10.0.2.15 metric 1002",
        ] {
            assert_eq!(
                rules_with_route(route).unwrap(),
                "define gateway = 10.0.2.2\ndefine login_network = 10.0.2.0/24\n"
            );
        }
    }

    #[test]
    fn script_reports_a_missing_subnet_route() {
        let error = rules_with_route("10.0.2.2 proto dhcp src 10.0.2.15").unwrap_err();
        assert!(error.contains("enp0s3 has no route"), "{error}");
    }

    #[test]
    fn rules_allow_one_address_in_the_service_subnet_without_opening_it() {
        let allowed = ["0.0.0.0/0:443", "10.100.0.5"].map(|text| Destination::parse(text).unwrap());
        let rules = rules(&allowed, &["10.96.0.0/12".parse().unwrap()]);
        let order: Vec<_> = rules.iter().map(|(to, _)| to.to_string()).collect();
        assert_eq!(order, ["10.100.0.5", "10.96.0.0/12", "0.0.0.0/0:443"]);
    }
}
