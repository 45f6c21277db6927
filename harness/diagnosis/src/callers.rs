//! Who still waits for what is gone: programs that keep calling a machine with a fault.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::snapshot::MachineSnapshot;

use crate::case::{Case, endpoints};
use crate::finding::{application, list};
use crate::{Finding, FindingKind, MOST_FINDINGS};

/// A program of the platform that has a server.
struct Client {
    program: &'static str,
    /// The end of the path of the file that names its servers, and how that line begins.
    setting: (&'static str, &'static str),
    change: &'static str,
}

const USE_BALANCER: &str = "point it at the balancer, or at the machine's own API server";

const CLIENTS: [Client; 5] = [
    Client {
        program: "kube-apiserver",
        setting: ("kube-apiserver.yaml", "--etcd-servers"),
        change: "list all members there, or the machine's own",
    },
    Client {
        program: "kubelet",
        setting: ("kubelet.conf", "server:"),
        change: USE_BALANCER,
    },
    Client {
        program: "kube-controller-manager",
        setting: ("controller-manager.conf", "server:"),
        change: USE_BALANCER,
    },
    Client {
        program: "kube-scheduler",
        setting: ("scheduler.conf", "server:"),
        change: USE_BALANCER,
    },
    Client {
        program: "kube-proxy",
        setting: ("kubeproxy.kubeconfig", "server:"),
        change: "point it at the balancer, and restart the pods of kube-proxy",
    },
];

/// The calls to a lost machine that a healthy cluster makes too: the program, and the port.
const ROUTINE_CALLS: [(&str, &str); 2] = [("etcd", "2380"), ("kube-apiserver", "2379")];
/// The first ephemeral port of Linux. A connection to such a port was opened by the other side.
const FIRST_CLIENT_PORT: u16 = 32768;
/// These keep checking all their servers.
const BALANCERS: [&str; 3] = ["haproxy", "keepalived", "nginx"];

/// Linux cuts the names of processes after this many bytes.
const LONGEST_NAME: usize = 15;

/// The programs of the platform whose only server has a fault.
pub(crate) fn of_the_platform(case: &Case<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for client in &CLIENTS {
        let mut by_server: BTreeMap<String, (Vec<&str>, BTreeSet<String>)> = BTreeMap::new();
        for (name, machine) in case.survivors() {
            if let Some((server, evidence)) = client.dead_end(case, machine) {
                let (machines, seen) = by_server.entry(server).or_default();
                machines.push(name);
                seen.extend(evidence);
            }
        }
        findings.extend(by_server.into_iter().map(|(server, (machines, seen))| {
            Finding::new(
                FindingKind::SingleServer,
                format!(
                    "{} on {} keeps calling {server}, and knows no other server",
                    client.program,
                    list(machines)
                ),
            )
            .seen(seen.into_iter().rev())
            .change(client.change)
        }));
    }
    findings
}

impl Client {
    /// The server that it cannot do without on this machine, if that has a fault, and the evidence.
    fn dead_end(
        &self,
        case: &Case<'_>,
        machine: &MachineSnapshot,
    ) -> Option<(String, Vec<String>)> {
        let (place, line) = self
            .servers(case, machine)
            .into_iter()
            .find(|(_, line)| endpoints(line).count() == 1)?;
        let (host, port) = endpoints(&line).next()?;
        let mut entries = machine.files.get("/etc/hosts").into_iter().flatten();
        let entry = entries.find(|it| it.split(' ').skip(1).any(|name| name == host));
        let address = entry.and_then(|it| it.split(' ').next()).unwrap_or(host);

        let process = &self.program[..self.program.len().min(LONGEST_NAME)];
        let calls = machine
            .calls
            .iter()
            .filter(|it| it.program == process)
            .map(|it| ("its connection attempts", &it.to));
        let errors = machine
            .errors
            .iter()
            .filter(|it| it.program == self.program)
            .map(|it| ("errors in its log", &it.message));
        let configured = case.machine_at(address);
        let observed = calls.chain(errors).find_map(|(how, text)| {
            let mut servers = endpoints(text)
                .filter(|it| it.1 == port)
                .filter_map(|(host, _)| case.machine_at(host));
            Some((
                how,
                servers.find(|it| case.has_fault(it) && configured.is_none_or(|own| own == *it))?,
            ))
        });
        let server = observed
            .map(|(_, server)| server)
            .or(configured.filter(|it| case.is_lost(it)))?;
        // A balancer is the right thing to call.
        if !case.history.servers.contains_key(server) && !case.history.etcd.contains_key(server) {
            return None;
        }
        let mut evidence = vec![format!("`{line}` in {place}")];
        evidence.extend(entry.map(|it| format!("`{it}` in /etc/hosts")));
        evidence.extend(observed.map(|(how, _)| how.to_owned()));
        Some((format!("{server}:{port}"), evidence))
    }

    /// The lines that name its servers, each with the place where it stands.
    fn servers(&self, case: &Case<'_>, machine: &MachineSnapshot) -> Vec<(String, String)> {
        if let Some(server) = &case.snapshot.kube_proxy_server
            && self.program == "kube-proxy"
            && !machine.service_targets.is_empty()
        {
            return vec![(
                "the ConfigMap kube-system/kube-proxy".to_owned(),
                format!("server: {server}"),
            )];
        }
        let (file, start) = self.setting;
        let files = machine
            .files
            .iter()
            .filter(|(path, _)| path.ends_with(file));
        let lines =
            files.flat_map(|(path, lines)| lines.iter().map(|it| (path.clone(), it.clone())));
        lines.filter(|(_, line)| line.starts_with(start)).collect()
    }
}

/// The pods that the failure is about, and that keep calling a lost machine or one of its pods.
pub(crate) fn of_applications(case: &Case<'_>) -> Vec<Finding> {
    let mut callers: BTreeMap<_, BTreeSet<&String>> = BTreeMap::new();
    for (name, machine) in case.survivors() {
        for call in &machine.calls {
            if let Some(pod) = case
                .snapshot
                .pods
                .iter()
                .find(|it| it.uid == call.pod && !it.owner.is_empty())
                && let Some((address, _)) = call.to.split_once(':')
                && let Some(lost) = case.machine_behind(address).filter(|it| case.is_lost(it))
            {
                let serves = case
                    .snapshot
                    .services
                    .iter()
                    .any(|it| pod.services.contains(&it.name) && case.is_about(it));
                // The members of a database keep calling a dead peer, and that does no harm.
                let is_peer = case
                    .snapshot
                    .pods
                    .iter()
                    .any(|it| it.address == address && it.owner == pod.owner);
                if (serves || case.names(&pod.name) || case.names(&pod.owner)) && !is_peer {
                    callers
                        .entry((&pod.owner, &call.to, lost))
                        .or_default()
                        .insert(name);
                }
            }
        }
    }
    let each = callers.into_iter().map(|((owner, to, lost), machines)| {
        Finding::new(
            FindingKind::SingleServer,
            format!(
                "{} keeps calling {to}, which was on {lost}",
                application(owner)
            ),
        )
        .seen([format!(
            "the connection attempts of its pods on {}",
            list(machines)
        )])
        .change("give it the address of a Service or of the balancer instead")
    });
    each.collect()
}

/// All other programs that keep calling a lost machine or one of its pods. That may be harmless.
pub(crate) fn unusual(case: &Case<'_>) -> Vec<String> {
    let is_own = |uid: &str| {
        let mut pods = case.snapshot.pods.iter();
        pods.any(|it| it.uid == uid && it.owner.contains("/quorate-"))
    };
    let mut callers: BTreeMap<_, BTreeSet<&String>> = BTreeMap::new();
    for (name, machine) in case.survivors() {
        for call in &machine.calls {
            if let Some((address, port)) = call.to.split_once(':')
                && port.parse().is_ok_and(|it: u16| it < FIRST_CLIENT_PORT)
                && !ROUTINE_CALLS.contains(&(&call.program, port))
                && !BALANCERS.contains(&call.program.as_str())
                && !is_own(&call.pod)
                && let Some(lost) = case.machine_behind(address).filter(|it| case.is_lost(it))
            {
                let server = match case.machine_at(address) {
                    Some(_) => format!("{lost}:{port}"),
                    None => format!("{}, which was on {lost}", call.to),
                };
                callers
                    .entry((&call.program, server))
                    .or_default()
                    .insert(name);
            }
        }
    }
    let each = callers.into_iter().map(|((program, server), machines)| {
        format!("{program} on {} keeps calling {server}", list(machines))
    });
    each.take(MOST_FINDINGS).collect()
}
