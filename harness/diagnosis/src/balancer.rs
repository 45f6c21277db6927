//! Requests to the API fail although an API server is ready: something is wrong on the way there.

use std::time::Duration;

use quorate_model::SymptomKind;
use quorate_model::snapshot::MachineSnapshot;

use crate::case::{Case, endpoints, lines, settings};
use crate::finding::list;
use crate::requests::loses_requests;
use crate::{Finding, FindingKind};

/// Requests that ended up to this long before the failure count.
const RECENT: Duration = Duration::from_secs(10);

/// The symptoms that failing requests to the API can cause.
const NEED_THE_API: [SymptomKind; 5] = [
    SymptomKind::ApiUnavailable,
    SymptomKind::ClusterNotWorking,
    SymptomKind::LossUnnoticed,
    SymptomKind::NodeNotReady,
    SymptomKind::Unobservable,
];

pub(crate) fn in_the_way(case: &Case<'_>) -> Vec<Finding> {
    let history = case.history;
    let recent = history
        .requests
        .iter()
        .filter(|it| (case.at - RECENT..=case.at).contains(&it.done));
    let failed = Vec::from_iter(recent.clone().filter(|it| !it.ok));
    let Some(last) = failed.last().filter(|_| case.shows(&NEED_THE_API)) else {
        return Vec::new();
    };
    let ready = history
        .servers
        .iter()
        .filter(|(_, it)| it.ready && it.first < last.sent);
    let ready = Vec::from_iter(ready.map(|(name, _)| name.as_str()));
    if ready.is_empty() {
        return Vec::new();
    }
    let finding = only_address(case)
        .or_else(|| virtual_address(case))
        .or_else(|| {
            case.survivors()
                .filter(|(name, _)| is_on_the_way(case, name))
                .find_map(|(name, machine)| proxy(case, name, machine, &ready))
        });
    let seen = format!(
        "{} of the last {} requests failed, while {} answered directly",
        failed.len(),
        recent.count(),
        list(&ready)
    );
    Vec::from_iter(finding.map(|it| it.seen([seen])))
}

/// Whether the requests of this host pass through a machine. A node may run a balancer only for itself.
fn is_on_the_way(case: &Case<'_>, name: &str) -> bool {
    match case.history.addressed.get(name) {
        Some(is_holder) => **is_holder,
        None => !case.history.nodes.contains_key(name) || case.api_machine() == Some(name),
    }
}

fn only_address(case: &Case<'_>) -> Option<Finding> {
    let machine = case.api_machine().filter(|it| case.has_fault(it))?;
    Some(
        Finding::new(
            FindingKind::SingleServer,
            format!("all clients reach the API through {machine}"),
        )
        .seen([format!("its address is {}", case.snapshot.api)])
        .change("use two balancers, and let keepalived move a virtual address between them"),
    )
}

fn virtual_address(case: &Case<'_>) -> Option<Finding> {
    let candidates = &case.history.addressed;
    let holders = candidates
        .iter()
        .filter(|(name, held)| ***held && !case.is_lost(name));
    let holders = Vec::from_iter(holders.map(|(name, _)| name));
    let keepalived = |name: &str, phrases: &[&str]| {
        settings(
            case.snapshot.machines.get(name)?,
            "keepalived.conf",
            phrases,
        )
    };
    if let Some(holder) = holders.iter().find(|it| case.has_fault(it)) {
        let finding = Finding::new(
            FindingKind::VirtualIp,
            format!("{holder} keeps the virtual address, although it does not serve the API"),
        );
        keepalived(holder, &["priority"])?;
        return Some(match keepalived(holder, &["track_"]) {
            None => finding.seen(["its keepalived.conf has no `track_script`"]).change("add a `track_script` that fails when the balancer or the API does"),
            Some(_) => finding
                .seen(keepalived(holder, &["priority", "weight", "nopreempt", "interval", "fall"]))
                .change("make sure that its script fails in this case, and remove the script's `weight`"),
        });
    }
    if let Some(holder) = holders.first() {
        let machine = case.snapshot.machines.get(*holder)?;
        let has_proxy = machine.runs("haproxy") || machine.runs("nginx");
        return (!has_proxy && !case.history.nodes.contains_key(*holder)).then(|| {
            Finding::new(
                FindingKind::VirtualIp,
                format!("{holder} has taken the virtual address, but runs no balancer"),
            )
            .seen(["neither the unit haproxy nor nginx is active there"])
            .change("start and enable the balancer on every machine that can get the address")
        });
    }
    let (name, machine) = case
        .survivors()
        .find(|(name, _)| candidates.contains_key(*name))?;
    let finding = Finding::new(
        FindingKind::VirtualIp,
        format!("{name} has not taken over the virtual address"),
    );
    Some(match machine.units.get("keepalived")?.state.as_str() {
        "active" => finding.seen(keepalived(name, &["advert_int", "track_"])),
        state => finding
            .seen([format!("keepalived is {state} there")])
            .change("start and enable keepalived on every balancer"),
    })
}

/// What is wrong with the HAProxy or the nginx on a machine.
fn proxy(
    case: &Case<'_>,
    name: &str,
    machine: &MachineSnapshot,
    ready: &[&str],
) -> Option<Finding> {
    let file = [("haproxy", "haproxy.cfg"), ("nginx", "nginx.conf")]
        .into_iter()
        .find(|(unit, _)| machine.runs(unit))?
        .1;
    let servers = settings(machine, file, &["server "])?;
    let server_lines = lines(machine, file).filter(|line| line.contains("server "));
    let listed = Vec::from_iter(
        server_lines
            .flat_map(|line| endpoints(line))
            .filter_map(|(host, _)| case.machine_at(host)),
    );
    let status = |master: &str| {
        let mut backends = machine.backends.iter();
        backends
            .find(|(to, _)| endpoints(to).any(|(host, _)| case.machine_at(host) == Some(master)))
            .map(|(_, it)| it.as_str())
    };
    if !listed.is_empty() && !ready.iter().any(|it| listed.contains(it)) {
        return Some(
            Finding::new(
                FindingKind::SingleServer,
                format!("the balancer on {name} knows only {}", list(listed)),
            )
            .seen([&servers])
            .change("add a `server` line for every master"),
        );
    }
    let is_used = |status: &str| status.starts_with("UP") || status == "no check";
    if ready
        .iter()
        .all(|it| status(it).is_some_and(|it| !is_used(it)))
    {
        return Some(
            Finding::new(
                FindingKind::HealthCheck,
                format!("the balancer on {name} does not use {}", list(ready)),
            )
            .seen(
                ready
                    .iter()
                    .map(|it| format!("it lists {it} as {}", status(it).unwrap_or_default())),
            )
            .seen(settings(
                machine,
                file,
                &["server ", "httpchk", "http-check"],
            ))
            .change("correct their `server` lines or the health check"),
        );
    }
    // Without its status, only the requests can show that it still uses a server.
    let gets_requests = |master: &str| match status(master) {
        Some(status) => is_used(status),
        None => loses_requests(master, case.history, case.at),
    };
    let broken = listed
        .iter()
        .find(|it| case.has_fault(it) && !ready.contains(it) && gets_requests(it))?;
    let address = format!("{}:", case.snapshot.addresses[*broken]);
    let change = match (
        settings(machine, file, &["check"]),
        settings(machine, file, &["httpchk"]),
    ) {
        _ if file == "nginx.conf" => {
            "nginx does not check its servers: lower `proxy_connect_timeout`, or use HAProxy with a check of /readyz"
        }
        _ if status(broken) == Some("no check") => "add `check` to each `server` line",
        (None, _) => "add `check` to each `server` line",
        (_, None) if !case.is_lost(broken) => {
            "let it ask for /readyz, as `load-balancer: { check: readyz }` does. A TCP check only sees that the port is open"
        }
        _ if !case.is_lost(broken) => "let it ask for /readyz every two seconds",
        _ => "check more often, and give up sooner: lower `inter` and `fall`",
    };
    Some(
        Finding::new(
            FindingKind::HealthCheck,
            format!("the balancer on {name} keeps sending requests to {broken}"),
        )
        .seen(status(broken).map(|it| format!("its status there is `{it}`")))
        .seen(settings(
            machine,
            file,
            &[&address, "default-server", "tcp-check", "httpchk", "proxy_"],
        ))
        .change(change),
    )
}
