//! Control plane components that run only once, know only one server, or have a harmful flag.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::snapshot::{Snapshot, host_and_port};

use super::instances::{
    self, API_SERVER, CONTROLLER_MANAGER, ETCD, SCHEDULER, machine_at, running,
};
use super::{Component, Forecast, Prediction, Rule, Severity, Subject, Trigger};
use crate::finding::list;

/// A flag with which a component does not survive a failure.
struct HarmfulFlag {
    program: &'static str,
    component: Component,
    flag: &'static str,
    is_harmful: fn(&str) -> bool,
    rule: Rule,
    trigger: Trigger,
    summary: &'static str,
    fix: &'static str,
}

const HARMFUL_FLAGS: [HarmfulFlag; 3] = [
    HarmfulFlag {
        program: ETCD,
        component: Component::Etcd,
        flag: "--force-new-cluster",
        is_harmful: |value| value != "false",
        rule: Rule::Restart,
        trigger: Trigger::Reboots,
        summary: "etcd leaves the other members and forms a cluster of its own",
        fix: "remove the flag, which is only for the first start after a recovery",
    },
    HarmfulFlag {
        program: API_SERVER,
        component: Component::ApiServer,
        flag: "--endpoint-reconciler-type",
        is_harmful: |value| value != "lease",
        rule: Rule::NoFailover,
        trigger: Trigger::Fails,
        summary: "the Service default/kubernetes keeps sending requests to the failed API server",
        fix: "remove the flag; the default, `lease`, drops a failed API server after 15 s",
    },
    HarmfulFlag {
        program: CONTROLLER_MANAGER,
        component: Component::ControllerManager,
        flag: "--controllers",
        is_harmful: |value| {
            let disabled = ["-nodelifecycle", "-node-lifecycle-controller"];
            value.split(',').any(|name| disabled.contains(&name))
        },
        rule: Rule::NoFailover,
        trigger: Trigger::Fails,
        summary: "the node stays Ready, and its pods are never replaced",
        fix: "enable the node lifecycle controller",
    },
];

pub(super) fn predict(snapshot: &Snapshot, forecast: &mut Forecast) {
    let api_servers = instances::of(snapshot, API_SERVER);
    if api_servers.is_empty() {
        return forecast.unknown(
            "the control plane",
            "it does not run on any visible machine",
        );
    }
    if api_servers.iter().all(|server| server.flags.is_empty()) {
        forecast.unknown(
            "the control plane's flags",
            "it does not run in static pods",
        );
    }
    single_instances(snapshot, forecast);
    harmful_flags(snapshot, forecast);
    let masters = running(&api_servers);
    if masters.len() > 1 {
        api_clients(snapshot, &masters, forecast);
        etcd_clients(snapshot, &masters, forecast);
    }
}

/// Returns the addresses at which pods reach the API.
fn api_endpoints(snapshot: &Snapshot) -> &[String] {
    let mut services = snapshot.services.iter();
    match services.find(|service| service.name == "default/kubernetes") {
        Some(service) => &service.endpoints,
        None => &[],
    }
}

fn single_instances(snapshot: &Snapshot, forecast: &mut Forecast) {
    // Some masters are not visible, as with k0s controllers that are not nodes.
    if api_endpoints(snapshot).len() > instances::of(snapshot, API_SERVER).len() {
        return forecast.unknown("some masters", "they serve the API, but are not nodes");
    }
    let components = [
        (API_SERVER, Component::ApiServer, "the API goes down"),
        (
            CONTROLLER_MANAGER,
            Component::ControllerManager,
            "no controller notices the failure or replaces pods",
        ),
        (SCHEDULER, Component::Scheduler, "no new pod is scheduled"),
    ];
    let mut by_machine: BTreeMap<String, (Prediction, Vec<&str>)> = BTreeMap::new();
    for (program, component, summary) in components {
        if let [machine] = running(&instances::of(snapshot, program))[..] {
            // The first component of a machine has the worst consequence.
            let finding = Prediction::new(
                Severity::Critical,
                Rule::SingleInstance,
                component.into(),
                summary,
            );
            let entry = by_machine.entry(machine.to_owned());
            entry.or_insert((finding, Vec::new())).1.push(program);
        }
    }
    for (machine, (finding, programs)) in by_machine {
        forecast.add(
            finding
                .evidence([format!("only {machine} runs {}", list(programs))])
                .when(Trigger::Fails, [machine])
                .fix("run the whole control plane on three masters"),
        );
    }
}

fn harmful_flags(snapshot: &Snapshot, forecast: &mut Forecast) {
    for harmful in HARMFUL_FLAGS {
        let instances = instances::of(snapshot, harmful.program);
        // A lone instance has nothing to fail over to.
        for instance in instances.iter().filter(|_| instances.len() > 1) {
            let value = instance.flags.get(harmful.flag);
            let Some(value) = value.filter(|value| (harmful.is_harmful)(value)) else {
                continue;
            };
            let setting = format!("{}={value}", harmful.flag);
            let setting = setting.trim_end_matches('=');
            let subject = harmful.component.into();
            forecast.add(
                Prediction::new(Severity::Critical, harmful.rule, subject, harmful.summary)
                    .when(harmful.trigger.clone(), [&instance.machine])
                    .evidence([format!("{} runs with {setting}", harmful.program)])
                    .fix(harmful.fix),
            );
        }
    }
}

/// Finds the clients that use one of several `masters` instead of a load balancer.
fn api_clients(snapshot: &Snapshot, masters: &[&str], forecast: &mut Forecast) {
    let mut report = |address: &str, finding: Prediction| {
        if let Some(master) = machine_at(snapshot, address).filter(|name| masters.contains(name)) {
            let summary = format!("{} only through {master}", finding.summary);
            forecast.add(Prediction { summary, ..finding }.when(Trigger::Fails, [master]));
        }
    };
    let finding = |severity: Severity, component: Component, summary: &str| {
        Prediction::new(severity, Rule::SingleServer, component.into(), summary)
    };
    if let Some(server) = &snapshot.kube_proxy_server {
        let summary = "kube-proxy stops updating Services: it reaches the API";
        let finding = finding(Severity::Critical, Component::KubeProxy, summary)
            .evidence([format!(
                "ConfigMap kube-system/kube-proxy: server: {server}"
            )])
            .fix("point it at the load balancer, and restart the kube-proxy pods");
        report(server, finding);
    }
    if let [endpoint] = api_endpoints(snapshot) {
        let finding = finding(
            Severity::Critical,
            Component::ApiServer,
            "pods reach the API",
        )
        .evidence([format!(
            "the Service default/kubernetes has only the endpoint {endpoint}"
        )])
        .fix("give each API server its own `--advertise-address`");
        report(endpoint, finding);
    }
    let summary = "this kubeconfig reaches the API";
    let finding = finding(Severity::Warning, Component::LoadBalancer, summary)
        .evidence([format!("server: {}", snapshot.api)])
        .fix("point it at a load balancer");
    report(&snapshot.api, finding);
}

/// Finds the API servers that use only one etcd member on another machine.
fn etcd_clients(snapshot: &Snapshot, masters: &[&str], forecast: &mut Forecast) {
    let mut by_member: BTreeMap<&str, (Vec<String>, BTreeSet<String>)> = BTreeMap::new();
    for server in instances::of(snapshot, API_SERVER) {
        let urls = server.flags.get("--etcd-servers");
        let Some(url) = urls.filter(|urls| !urls.contains(',')) else {
            continue;
        };
        if ["127.0.0.1", "::1", "localhost"].contains(&host_and_port(url).0) {
            continue;
        }
        match machine_at(snapshot, url) {
            Some(member) if member == server.machine => {}
            Some(member) => {
                let (clients, flags) = by_member.entry(member).or_default();
                clients.push(server.machine.clone());
                flags.insert(format!("--etcd-servers={url}"));
            }
            None => forecast.unknown(
                format!("whether {url}, an API server's only etcd endpoint, fails over"),
                "it is not the address of a visible machine",
            ),
        }
    }
    for (member, (clients, flags)) in by_member {
        let is_affected =
            |name: &&str| *name == member || clients.iter().any(|other| other == name);
        let severity = if masters.iter().all(is_affected) {
            Severity::Critical
        } else {
            Severity::Warning
        };
        let summary = format!(
            "kube-apiserver on {} reaches etcd only through {member}",
            list(&clients)
        );
        let subject = Subject::Component {
            component: Component::ApiServer,
            on: clients,
        };
        forecast.add(
            Prediction::new(severity, Rule::SingleServer, subject, summary)
                .when(Trigger::Fails, [member])
                .evidence(flags)
                .fix("list all etcd members in `--etcd-servers`"),
        );
    }
}
