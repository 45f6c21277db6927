//! The proxy of this host is for downloads, and never for the cluster.

use quorate_model::Cluster;

/// The variables that tell programs about a proxy.
const VARIABLES: [&str; 6] = [
    "http_proxy",
    "https_proxy",
    "no_proxy",
    "HTTP_PROXY",
    "HTTPS_PROXY",
    "NO_PROXY",
];

/// The names of those that are set, with commas between them. `sudo` would drop them.
pub fn variables() -> String {
    let set = VARIABLES
        .into_iter()
        .filter(|it| std::env::var_os(it).is_some());
    set.collect::<Vec<_>>().join(",")
}

/// The variables with which a program on this host reaches a cluster directly.
pub fn bypass(cluster: &Cluster) -> [(String, String); 2] {
    let names = ["no_proxy", "NO_PROXY"];
    let mut hosts: Vec<String> = names.iter().flat_map(std::env::var).collect();
    // A star counts only if it stands alone.
    if hosts.iter().any(|it| it == "*") {
        return names.map(|name| (name.to_owned(), "*".to_owned()));
    }
    hosts.extend(["localhost", "127.0.0.1"].map(str::to_owned));
    // Not every program understands a network.
    hosts.push(cluster.network.to_string());
    for machine in cluster.machines.values() {
        hosts.extend([machine.ip.to_string(), machine.name.to_string()]);
    }
    hosts.extend(cluster.virtual_ip.map(|it| it.to_string()));
    let api = cluster
        .attachment()
        .and_then(|it| it.api.as_ref()?.parse::<http::Uri>().ok());
    hosts.extend(api.as_ref().and_then(http::Uri::host).map(str::to_owned));
    hosts.retain(|it| !it.is_empty());
    names.map(|name| (name.to_owned(), hosts.join(",")))
}
