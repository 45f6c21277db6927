//! Clients that reach the API through only one machine.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::snapshot::{Snapshot, host_and_port};

use super::{api_servers, component, proxy, resolve, runs};
use crate::finding::list;
use crate::predict::{Component, Forecast, Prediction, Rule, Severity, Subject, Trigger};

/// Programs, and how the paths of their kubeconfig files end.
const KUBECONFIGS: [(&str, &str); 4] = [
    ("kubelet", "/kubelet.conf"),
    ("kube-controller-manager", "/controller-manager.conf"),
    ("kube-scheduler", "/scheduler.conf"),
    ("kube-proxy", "/kubeproxy.kubeconfig"),
];

/// The server in one kubeconfig.
struct Client<'a> {
    machine: &'a str,
    /// `None` for a kubeconfig that is not on the machine. The rules over API objects report those if
    /// they name a master.
    program: Option<&'static str>,
    /// Where the kubeconfig is.
    source: &'a str,
    url: &'a str,
}

impl Client<'_> {
    fn evidence(&self) -> String {
        format!("{}: server: {}", self.source, self.url)
    }
}

fn clients(snapshot: &Snapshot) -> Vec<Client<'_>> {
    let shared = [
        ("the kubeconfig", Some(snapshot.api.as_str())),
        (
            "ConfigMap kube-system/kube-proxy",
            snapshot.kube_proxy_server.as_deref(),
        ),
    ];
    let mut clients = Vec::new();
    for (name, machine) in &snapshot.machines {
        let own = machine.files.iter().filter_map(|(path, lines)| {
            let (program, _) = KUBECONFIGS.iter().find(|(_, end)| path.ends_with(end))?;
            // With several clusters in one file, the one in use is unknown.
            let [line] = &lines[..] else { return None };
            let url = line
                .strip_prefix("server: ")?
                .trim_matches(['"', '\'', ' ']);
            Some((Some(*program), path.as_str(), url))
        });
        let shared = shared
            .into_iter()
            .filter_map(|(source, url)| Some((None, source, url?)));
        let with_server = own.chain(shared).filter(|(_, _, url)| !url.is_empty());
        clients.extend(with_server.map(|(program, source, url)| Client {
            machine: name,
            program,
            source,
            url,
        }));
    }
    clients
}

pub(super) fn predict(snapshot: &Snapshot, forecast: &mut Forecast) {
    let masters = api_servers(snapshot);
    let has_virtual_ip = snapshot
        .machines
        .values()
        .any(|machine| runs(machine, "keepalived") || runs(machine, "kube-vip"));
    let is_balancer = |name: &str| {
        !masters.contains(name) && snapshot.machines.get(name).and_then(proxy).is_some()
    };
    let mut through_balancer: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    let mut through_master: BTreeMap<(&str, &str), Vec<Client<'_>>> = BTreeMap::new();
    for client in clients(snapshot) {
        let (host, _) = host_and_port(client.url);
        match (resolve(snapshot, client.machine, host), client.program) {
            (None, _) if !has_virtual_ip => forecast.unknown(
                format!("the load balancer at {host}"),
                "it is not a machine in the cluster file",
            ),
            (Some(server), _) if server == client.machine => {}
            (Some(server), _) if is_balancer(server) => {
                let evidence = through_balancer.entry(server).or_default();
                evidence.insert(client.evidence());
            }
            // If there is only one master, another rule reports that.
            (Some(server), Some(program)) if masters.iter().any(|master| *master != server) => {
                let clients = through_master.entry((server, program)).or_default();
                clients.push(client);
            }
            _ => {}
        }
    }

    for (balancer, evidence) in through_balancer {
        let summary = format!("the API is unreachable: {balancer} is its only load balancer");
        let subject = Component::LoadBalancer.into();
        forecast.add(
            Prediction::new(Severity::Critical, Rule::SingleInstance, subject, summary)
                .when(Trigger::Fails, [balancer])
                .evidence(evidence)
                .fix("run two load balancers that share a virtual IP, and point clients at it"),
        );
    }
    for ((server, program), clients) in through_master {
        let on = Vec::from_iter(clients.iter().map(|client| client.machine.to_owned()));
        let summary = format!(
            "{program} on {} reaches the API only through {server}",
            list(&on)
        );
        let component = component(program);
        let subject = Subject::Component { component, on };
        forecast.add(
            Prediction::new(Severity::Critical, Rule::SingleServer, subject, summary)
                .when(Trigger::Fails, [server])
                .evidence(BTreeSet::from_iter(clients.iter().map(Client::evidence)))
                .fix("point it at the load balancer"),
        );
    }
}
