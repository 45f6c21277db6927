//! HTTP proxy settings. The host's proxy is used for downloads, but never to reach the cluster.

use quorate_model::Cluster;

/// The environment variables that configure a proxy.
const VARIABLES: [&str; 6] = [
    "http_proxy",
    "https_proxy",
    "no_proxy",
    "HTTP_PROXY",
    "HTTPS_PROXY",
    "NO_PROXY",
];

/// Returns the comma-separated names of the proxy variables that are set, so that `sudo` can be
/// told to preserve them.
pub fn variables() -> String {
    let set = VARIABLES
        .into_iter()
        .filter(|name| std::env::var_os(name).is_some());
    set.collect::<Vec<_>>().join(",")
}

/// Returns the `no_proxy` and `NO_PROXY` values that let a process on the host reach `cluster`
/// directly.
pub fn bypass(cluster: &Cluster) -> [(String, String); 2] {
    let names = ["no_proxy", "NO_PROXY"];
    let mut hosts: Vec<String> = names.iter().flat_map(std::env::var).collect();
    // The wildcard works only when it is the entire value.
    if hosts.iter().any(|host| host == "*") {
        return names.map(|name| (name.to_owned(), "*".to_owned()));
    }
    hosts.extend(["localhost", "127.0.0.1"].map(str::to_owned));
    // Some programs do not support CIDR notation, so list each machine too.
    hosts.push(cluster.network.to_string());
    for machine in cluster.machines.values() {
        hosts.extend([machine.ip.to_string(), machine.name.to_string()]);
    }
    hosts.extend(cluster.virtual_ip.map(|ip| ip.to_string()));
    let api = cluster
        .attachment()
        .and_then(|attachment| attachment.api.as_ref()?.parse::<http::Uri>().ok());
    hosts.extend(api.as_ref().and_then(http::Uri::host).map(str::to_owned));
    hosts.retain(|host| !host.is_empty());
    names.map(|name| (name.to_owned(), hosts.join(",")))
}
