//! Renders the load balancer configuration: HAProxy or nginx, plus keepalived if the topology has a
//! virtual IP.
//!
//! Every file is a Jinja template, either built in or supplied by the user. Quorate does not parse
//! the result: the load balancer itself validates it on the machine. [`lint`] and [`literals`] only
//! reject files that would contact other hosts or produce a misleading test.

mod config_file;
mod lines;
mod lint;
mod literals;
mod tags;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

pub(crate) use config_file::ConfigFile;
pub(crate) use lines::script_paths;
use minijinja::{Value, context};
use quorate_model::problem::Problem;
use quorate_model::source::{Place, Source};
use quorate_model::text::format_duration;
use quorate_model::{API_PORT, Cluster, Machine, MachineName, Role, Service};

use crate::recipe::{KeepalivedFile, LoadBalancer};

/// The value of the `interface` variable. Provisioning replaces it with the name of the private
/// network interface, which is unknown until the machine has booted.
pub(crate) const INTERFACE: &str = "QUORATE_INTERFACE";

/// The ports on which a proxy may serve the API, in order of preference.
const API_PORTS: [u16; 3] = [API_PORT, 8443, 16443];

/// Debian builds nginx's TCP proxy as a dynamic module.
const LOAD_STREAM_MODULE: &str = "load_module /usr/lib/nginx/modules/ngx_stream_module.so;";

/// An error in a load balancer template.
#[derive(Debug, thiserror::Error)]
#[error("{place}: {problem}")]
pub struct TemplateError {
    /// The position in the template.
    pub place: Place,
    /// The description of the error, and its fix.
    pub problem: Problem,
}

impl TemplateError {
    /// Creates an error for the line of `template` at zero-based `index`.
    fn at_line(template: &Arc<Source>, index: usize, problem: Problem) -> Self {
        Self {
            place: template.line(index),
            problem,
        }
    }
}

/// The rendered load balancer configuration of a cluster.
#[derive(Debug, Clone)]
pub struct Balancer {
    /// HAProxy or nginx, if the cluster has a proxy.
    pub process: Option<Service>,
    /// The port on which the load balancer serves the API.
    pub port: u16,
    /// Whether the proxy spreads one client's connections over all masters. False without a proxy,
    /// and with backup servers or source affinity.
    pub(crate) spreads_connections: bool,
    /// The files of each machine that runs a load balancer.
    pub(crate) files: BTreeMap<MachineName, Vec<ConfigFile>>,
}

impl Balancer {
    /// Renders the files of all load balancers in a topology.
    ///
    /// # Errors
    ///
    /// Fails if a template cannot be rendered, or if [`lint`] rejects the result.
    pub fn of(cluster: &Cluster, settings: &LoadBalancer) -> Result<Self, TemplateError> {
        let mut balancer = Self {
            process: settings.process,
            port: API_PORT,
            spreads_connections: false,
            files: BTreeMap::new(),
        };
        if settings.kube_vip.is_some() {
            return Ok(balancer);
        }
        let proxy = proxy_template(settings);
        for (index, machine) in cluster.balancers().enumerate() {
            let variables = |port| variables(cluster, settings, machine, index, port);
            let mut files = Vec::new();
            if let Some((process, template)) = &proxy {
                let file = render_proxy(*process, template, &variables(usable_ports(cluster)[0]))?;
                balancer.port = lint::api_port(&file, usable_ports(cluster))?;
                lint::require_all_masters(&file, cluster)?;
                lint::require_tls_checks(&file)?;
                balancer.spreads_connections = !lines::prefers_one_server(&file.text);
                files.push(file);
            }
            if cluster.virtual_ip.is_some() {
                let custom = settings.keepalived.get(index);
                let custom = custom.or(settings.keepalived.first());
                files.extend(render_keepalived(custom, &variables(balancer.port))?);
            }
            balancer.files.insert(machine.name.clone(), files);
        }
        Ok(balancer)
    }
}

/// Returns the errors in the user's templates. All literal addresses are reported together, so that
/// a file can be converted in one pass.
pub(crate) fn validate(cluster: &Cluster, settings: &LoadBalancer) -> Vec<TemplateError> {
    let configurations = settings.keepalived.iter().map(|custom| &custom.file);
    let mut configurations = settings.file.iter().chain(configurations);
    if let Err(error) = configurations.try_for_each(lint::reject_shell_script) {
        return vec![error];
    }
    let mut errors = Vec::new();
    if let Some(file) = &settings.file {
        errors.extend(literals::check_proxy(file, cluster.masters().count()));
    }
    for custom in &settings.keepalived {
        errors.extend(literals::check_keepalived(&custom.file));
        errors.extend(custom.scripts.iter().flat_map(literals::check_script));
    }
    if errors.is_empty() {
        errors.extend(Balancer::of(cluster, settings).err());
    }
    errors
}

/// Returns the `load-balancer` keys that the proxy's template uses, with their values. For
/// example, `fall` maps to `3` and `connect-timeout` to `3s`.
pub fn settings_in_use(settings: &LoadBalancer) -> BTreeMap<String, String> {
    let Some((_, template)) = proxy_template(settings) else {
        return BTreeMap::new();
    };
    let setting = |variable: Value| {
        let variable = variable.as_str()?;
        let value = settings.settings.get_attr(variable).ok()?.to_string();
        if !tags::mentions(&template.text, variable) {
            return None;
        }
        Some(match variable.strip_suffix("_timeout_ms") {
            Some(name) => (
                format!("{name}-timeout"),
                format_duration(Duration::from_millis(value.parse().ok()?)),
            ),
            // Jinja prints booleans as `True` and `False`.
            None => (variable.replace('_', "-"), value.to_lowercase()),
        })
    };
    let variables = settings.settings.try_iter().into_iter().flatten();
    variables.filter_map(setting).collect()
}

/// Returns the proxy and its template, or `None` if the virtual IP points directly at an API
/// server.
fn proxy_template(settings: &LoadBalancer) -> Option<(Service, Arc<Source>)> {
    let process = settings.process?;
    let template = settings.file.clone().unwrap_or_else(|| match process {
        Service::Nginx => built_in(include_str!("templates/nginx.conf")),
        _ => built_in(include_str!("templates/haproxy.cfg")),
    });
    Some((process, template))
}

fn built_in(text: &str) -> Arc<Source> {
    Source::new(Path::new("(built in)"), text)
}

fn render_proxy(
    process: Service,
    template: &Arc<Source>,
    variables: &Value,
) -> Result<ConfigFile, TemplateError> {
    let path = match process {
        Service::Nginx => "/etc/nginx/nginx.conf",
        _ => "/etc/haproxy/haproxy.cfg",
    };
    let mut file = ConfigFile::render(template, variables, path, "644")?;
    lint::reject_unsupported(&file)?;
    if process == Service::Nginx && !lines::loads_stream_module(&file.text) {
        // Sharing the first line keeps the line numbers in nginx's messages correct.
        file.text = format!("{LOAD_STREAM_MODULE} {}", file.text);
    }
    Ok(file)
}

/// Renders `keepalived.conf` and the scripts that it runs. Uses the built-in template if `custom`
/// is `None`.
fn render_keepalived(
    custom: Option<&KeepalivedFile>,
    variables: &Value,
) -> Result<Vec<ConfigFile>, TemplateError> {
    let (template, scripts) = match custom {
        Some(custom) => (Arc::clone(&custom.file), custom.scripts.as_slice()),
        None => (built_in(include_str!("templates/keepalived.conf")), &[][..]),
    };
    let path = "/etc/keepalived/keepalived.conf";
    let configuration = ConfigFile::render(&template, variables, path, "644")?;
    lint::reject_unsupported(&configuration)?;
    lint::require_unicast(&configuration)?;
    let mut files = vec![configuration];
    for (index, path) in script_paths(&template.text) {
        let name = Path::new(path).file_name();
        match scripts
            .iter()
            .find(|script| script.path.file_name() == name)
        {
            Some(script) => files.push(ConfigFile::render(script, variables, path, "755")?),
            None => lint::require_system_path(&template, index, path)?,
        }
    }
    Ok(files)
}

/// Returns the template variables for `machine`, the load balancer at `index` in the topology.
fn variables(
    cluster: &Cluster,
    settings: &LoadBalancer,
    machine: &Machine,
    index: usize,
    port: u16,
) -> Value {
    let describe = |machine: &Machine| {
        context! { name => machine.name.as_str(), ip => machine.ip.to_string() }
    };
    let peers = cluster.balancers().filter(|peer| peer.ip != machine.ip);
    let peer_ips: Vec<String> = peers.map(|peer| peer.ip.to_string()).collect();
    let virtual_ip = cluster.virtual_ip.map(|ip| ip.to_string());
    context! {
            address => listen_address(cluster, machine).to_string(),
            port => port,
            masters => cluster.masters().map(describe).collect::<Vec<_>>(),
            workers => cluster.machines.values().filter(|machine| machine.role == Role::Worker).map(describe).collect::<Vec<_>>(),
    machine => describe(machine),
            index => index,
            // keepalived requires one peer per line.
            peer_ips => peer_ips.join("\n        "),
            virtual_ip => virtual_ip.map_or(Value::UNDEFINED, Value::from),
            interface => INTERFACE,
            network => cluster.network.to_string(),
            prefix_length => cluster.network.prefix_len(),
            process => settings.process.unwrap_or(Service::KubeApiserver).as_str(),
            ..settings.settings.clone()
        }
}

/// The address on which the proxy accepts API clients.
fn listen_address(cluster: &Cluster, machine: &Machine) -> Ipv4Addr {
    if machine.role == Role::Worker {
        Ipv4Addr::LOCALHOST
    } else if cluster.virtual_ip.is_some() {
        // A standby cannot bind to the virtual IP, which it does not hold.
        Ipv4Addr::UNSPECIFIED
    } else {
        machine.ip
    }
}

/// The [`API_PORTS`] that are free for the proxy. On a master, the API server occupies the first.
fn usable_ports(cluster: &Cluster) -> &'static [u16] {
    match cluster.roles().balancer {
        Role::Master => &API_PORTS[1..],
        _ => &API_PORTS,
    }
}
