//! The cluster file that `quorate attach` writes.

use std::net::Ipv4Addr;
use std::path::PathBuf;

use ipnet::Ipv4Net;
use minijinja::context;
use quorate_model::problem::{Error, Problem};
use quorate_model::{Layout, Login, Role};
use quorate_remote::template::render;
use quorate_syntax::cluster_file::MASTERS;
use quorate_syntax::name::is_label;

/// What is known about a cluster.
#[derive(Debug)]
pub struct DiscoveredCluster {
    pub layout: &'static Layout,
    /// The address that clients use for the API, if there is one.
    pub api: Option<String>,
    pub(crate) api_port: u16,
    pub network: Ipv4Net,
    /// The directory with the Vagrantfile, if it is not the directory of the cluster file.
    pub directory: Option<PathBuf>,
    pub kubeconfig: Option<PathBuf>,
    pub machines: Vec<FoundMachine>,
}

/// What is known about a machine.
#[derive(Debug)]
pub struct FoundMachine {
    pub name: String,
    pub role: Role,
    pub ip: Ipv4Addr,
    pub(crate) login: Login,
    /// Whether Quorate can switch it off and on.
    pub(crate) has_power: bool,
    /// The zone in the labels of its node.
    pub(super) zone: Option<String>,
}

impl DiscoveredCluster {
    /// The cluster file. `name` is the name of the cluster.
    pub fn to_yaml(&self, name: &str) -> Result<String, Error> {
        // Machines choose their names, and a cluster file can contain commands for this host.
        if let Some(FoundMachine { name, ip, .. }) = self
            .machines
            .iter()
            .find(|machine| !is_label(&machine.name))
        {
            let problem = format!(
                "the machine at {ip} calls itself {name:?}, which is not a valid host name"
            );
            return Err(
                Problem::new(problem, "check its host name and the name of its node").into(),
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
