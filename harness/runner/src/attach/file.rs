//! Renders the cluster file that `quorate attach` writes.

use std::net::Ipv4Addr;
use std::path::PathBuf;

use ipnet::Ipv4Net;
use minijinja::context;
use quorate_model::problem::{Error, Problem};
use quorate_model::{Layout, Login, Role};
use quorate_remote::template::render;
use quorate_syntax::cluster_file::MASTERS;
use quorate_syntax::name::is_label;

/// An existing cluster, as discovered by `quorate attach`.
#[derive(Debug)]
pub struct DiscoveredCluster {
    pub layout: &'static Layout,
    /// The API URL that clients use, or `None` if they connect to any available master.
    pub api: Option<String>,
    pub(crate) api_port: u16,
    pub network: Ipv4Net,
    /// The directory that contains the Vagrantfile, if different from the cluster file's directory.
    pub directory: Option<PathBuf>,
    pub kubeconfig: Option<PathBuf>,
    pub machines: Vec<FoundMachine>,
}

/// A machine of a [`DiscoveredCluster`].
#[derive(Debug)]
pub struct FoundMachine {
    pub name: String,
    pub role: Role,
    pub ip: Ipv4Addr,
    pub(crate) login: Login,
    /// Whether Quorate can power the machine off and on.
    pub(crate) has_power: bool,
    /// The node's `topology.kubernetes.io/zone` label.
    pub(super) zone: Option<String>,
}

impl DiscoveredCluster {
    /// Renders the cluster file for a cluster called `name`. Fails if a machine name is invalid.
    pub fn to_yaml(&self, name: &str) -> Result<String, Error> {
        // Machine names are untrusted input, and a cluster file can contain commands that run on
        // this host.
        if let Some(FoundMachine { name, ip, .. }) = self
            .machines
            .iter()
            .find(|machine| !is_label(&machine.name))
        {
            let problem = format!(
                "the machine at {ip} reports the name {name:?}, which is not a valid host name"
            );
            return Err(
                Problem::new(problem, "check the machine's host name and node name").into(),
            );
        }
        let path = |path: &Option<PathBuf>| path.as_ref().map(|path| path.display().to_string());
        let machine = |FoundMachine {
                           name,
                           role,
                           ip,
                           login,
                           has_power,
                           zone,
                       }: &FoundMachine| {
            let login = match login {
                Login::Vagrant(machine) => format!("vagrant: {machine}"),
                Login::Ssh(destination) => format!("ssh: {destination}"),
            };
            context! { name, role => role.as_str(), ip => ip.to_string(), login, has_power, zone }
        };
        let values = context! {
            name,
            distribution => self.layout.name,
            api => self.api.as_deref().unwrap_or(MASTERS),
            api_port => self.api_port,
            kubeconfig => path(&self.kubeconfig),
            network => self.network.to_string(),
            directory => path(&self.directory),
            machines => self.machines.iter().map(machine).collect::<Vec<_>>(),
        };
        Ok(render(include_str!("cluster.yaml"), values)?)
    }
}
