//! Rejects load balancer configurations that cannot produce a meaningful test. HAProxy, nginx or
//! keepalived would either accept these files, or reject them only after the machines have booted.

use std::path::Path;
use std::sync::Arc;

use quorate_model::haproxy;
use quorate_model::problem::Problem;
use quorate_model::source::Source;
use quorate_model::{API_PORT, Cluster};

use super::TemplateError;
use super::config_file::ConfigFile;
use super::lines::{directives, words};

/// Keywords that cannot work on a test machine.
struct Unsupported {
    keywords: &'static [&'static str],
    reason: &'static str,
    fix: &'static str,
}

const UNSUPPORTED: [Unsupported; 4] = [
    Unsupported {
        keywords: &["ca-file", "ca-verify-file", "crl-file"],
        reason: "refers to a file that the test machine does not have",
        fix: "remove the option and its path, and replace `verify required` with `verify none`",
    },
    Unsupported {
        keywords: &["crt", "crt-list", "ssl_certificate"],
        reason: "refers to a certificate that the test machine does not have",
        fix: "remove the TLS settings; the load balancer must pass API connections through without terminating TLS",
    },
    Unsupported {
        keywords: &["track_process"],
        reason: "does not work on the test machines",
        fix: "use `track_script` with a `vrrp_script` that runs `pgrep -x {{ process }}`",
    },
    Unsupported {
        keywords: &["vrrp_strict"],
        reason: "forbids unicast VRRP, which the test cluster requires",
        fix: "remove this line",
    },
];

/// Directories that contain the test machines' system binaries.
const SYSTEM_DIRECTORIES: [&str; 4] = ["/bin", "/sbin", "/usr/bin", "/usr/sbin"];

/// Rejects a provisioning script that was given in place of the configuration file it generates.
pub(super) fn reject_shell_script(template: &Arc<Source>) -> Result<(), TemplateError> {
    if !template.text.starts_with("#!/") {
        return Ok(());
    }
    let problem = Problem::new(
        "this is a script, not a load balancer configuration",
        "copy the configuration that the script writes into a separate file, and reference that \
         file in the topology",
    );
    Err(TemplateError::at_line(template, 0, problem))
}

pub(super) fn reject_unsupported(file: &ConfigFile) -> Result<(), TemplateError> {
    for (index, line) in directives(&file.text) {
        for word in words(line) {
            if let Some(rule) = UNSUPPORTED
                .iter()
                .find(|rule| rule.keywords.contains(&word))
            {
                let problem = Problem::new(format!("`{word}` {}", rule.reason), rule.fix);
                return Err(file.error(index, problem));
            }
        }
    }
    Ok(())
}

/// Returns the first of the `candidates` on which a proxy listens.
pub(super) fn api_port(file: &ConfigFile, candidates: &[u16]) -> Result<u16, TemplateError> {
    let mut ports = Vec::new();
    let mut last_listener = 0;
    for (index, line) in directives(&file.text) {
        let words = words(line);
        let addresses = words
            .iter()
            .skip_while(|word| !matches!(**word, "bind" | "listen"));
        for port in addresses.filter_map(|word| word.rsplit(':').next()?.parse::<u16>().ok()) {
            ports.push(port);
            last_listener = index;
        }
    }
    let port = candidates.iter().find(|port| ports.contains(port));
    port.copied().ok_or_else(|| {
        let candidates: Vec<String> = candidates.iter().map(ToString::to_string).collect();
        let problem = Problem::new(
            format!(
                "the load balancer listens on none of the ports available for the API ({})",
                candidates.join(", ")
            ),
            "use `{{ address }}:{{ port }}` in the `bind` or `listen` directive for the API",
        );
        file.error(last_listener, problem)
    })
}

/// Requires a proxy to list every master. Otherwise, a fault on an unlisted master would pass
/// without testing any failover.
pub(super) fn require_all_masters(
    file: &ConfigFile,
    cluster: &Cluster,
) -> Result<(), TemplateError> {
    let line_of = |ip| {
        let server = format!("{ip}:{API_PORT}");
        // HAProxy accepts a prefix such as `ipv4@`.
        let is_server = |word: &str| word.rsplit('@').next() == Some(server.as_str());
        let mut lines = directives(&file.text);
        let (index, _) = lines.find(|(_, line)| words(line).into_iter().any(is_server))?;
        Some(index)
    };
    let mut previous_server = 0;
    for (number, master) in cluster.masters().enumerate() {
        let Some(index) = line_of(master.ip) else {
            let problem = Problem::new(
                format!("the load balancer has no server for {}", master.name),
                format!(
                    "add a `server` line with the address `{{{{ masters[{number}].ip }}}}:{API_PORT}`, \
                     or use a topology with fewer masters"
                ),
            );
            return Err(file.error(previous_server, problem));
        };
        previous_server = index;
    }
    Ok(())
}

/// Rejects an HAProxy health check that speaks plain HTTP to the API servers.
pub(super) fn require_tls_checks(file: &ConfigFile) -> Result<(), TemplateError> {
    for backend in haproxy::backends(&Vec::from_iter(file.text.lines())) {
        for &(index, line) in &backend.servers {
            let server = haproxy::Server::new(&backend.settings, line);
            if server.port == Some(API_PORT)
                && server.has("check")
                && server.is_checked_by_plain_http()
            {
                let problem = Problem::new(
                    "the health check sends plain HTTP to the API server's TLS port, so HAProxy \
                     would mark this master as down",
                    server.tls_fix(),
                );
                return Err(file.error(index, problem));
            }
        }
    }
    Ok(())
}

/// Requires keepalived to use unicast, because network faults and the unit's IP filter match the
/// addresses of machines.
pub(super) fn require_unicast(file: &ConfigFile) -> Result<(), TemplateError> {
    let line_with = |keyword: &str| {
        let mut lines = directives(&file.text);
        let (index, _) = lines.find(|(_, line)| line.contains(keyword))?;
        Some(index)
    };
    if line_with("unicast_peer").is_some() {
        return Ok(());
    }
    let problem = Problem::new(
        "the test cluster does not support multicast VRRP",
        "add the line `unicast_peer { {{ peer_ips }} }` to each `vrrp_instance`",
    );
    Err(file.error(line_with("vrrp_instance").unwrap_or(0), problem))
}

/// Requires a script that the user did not supply to be a system binary, because keepalived would
/// ignore a missing script.
pub(super) fn require_system_path(
    template: &Arc<Source>,
    index: usize,
    path: &str,
) -> Result<(), TemplateError> {
    let (directory, name) = path.rsplit_once('/').unwrap_or(("", path));
    if SYSTEM_DIRECTORIES.contains(&directory) && Path::new(name).extension().is_none() {
        return Ok(());
    }
    let problem = Problem::new(
        format!("the script `{name}` is not in the same directory as this file"),
        "copy the script into that directory, or remove this directive",
    );
    Err(TemplateError::at_line(template, index, problem))
}
