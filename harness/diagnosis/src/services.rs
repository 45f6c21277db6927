//! Services that still lead to a lost machine.

use quorate_model::snapshot::ServiceSnapshot;

use crate::case::Case;
use crate::control_plane::not_noticed;
use crate::finding::list;
use crate::{Finding, FindingKind};

pub(crate) fn leading_to_lost_machines(case: &Case<'_>) -> Vec<Finding> {
    let concerned = case.snapshot.services.iter().filter(|it| case.is_about(it));
    let mut findings = Vec::from_iter(
        concerned.filter_map(|it| stale_endpoints(case, it).or_else(|| stale_rules(case, it))),
    );
    findings.dedup();
    findings
}

fn lost_machine<'a>(case: &Case<'a>, address: &str) -> Option<&'a str> {
    case.machine_behind(address).filter(|it| case.is_lost(it))
}

fn stale_endpoints(case: &Case<'_>, service: &ServiceSnapshot) -> Option<Finding> {
    let (address, lost) = service
        .endpoints
        .iter()
        .find_map(|it| Some((it, lost_machine(case, it)?)))?;
    let seen = format!("the Endpoints of {} list {address}", service.name);
    let finding = Finding::new(
        FindingKind::StaleEndpoints,
        format!("the Service {} still leads to {lost}", service.name),
    )
    .seen([&seen]);
    if service.name == "default/kubernetes" {
        let reconciler = case.flag_if("kube-apiserver", "endpoint-reconciler-type", |value| {
            value != "lease"
        });
        let advertised = case.flag_if("kube-apiserver", "advertise-address", |value| {
            value == address
        });
        return Some(match (reconciler, advertised) {
            (Some(flag), _) => finding.seen([flag]).change(
                "remove that flag. The default, `lease`, drops a dead API server after 15 s",
            ),
            (_, Some(flag)) => finding
                .seen([flag])
                .change("let each API server advertise its own address"),
            _ => finding,
        });
    }
    if !service.has_selector {
        return Some(
            finding
                .seen(["it has no selector, so nobody updates them"])
                .change("give it a selector, or list an address that fails over"),
        );
    }
    if service.publishes_not_ready {
        return Some(
            finding
                .seen(["it has `publishNotReadyAddresses: true`"])
                .change("remove that setting, or give clients a second Service without it"),
        );
    }
    // If there is no other pod, it would not help to notice this sooner.
    service
        .endpoints
        .iter()
        .find(|it| lost_machine(case, it).is_none())?;
    Some(not_noticed(case, lost).map_or(finding, |it| it.seen([seen])))
}

fn stale_rules(case: &Case<'_>, service: &ServiceSnapshot) -> Option<Finding> {
    // While a node becomes NotReady, the rules may only have been read a moment too early.
    let is_stale = |(address, name): &(String, String)| {
        *name == service.name
            && !service.endpoints.contains(address)
            && lost_machine(case, address).is_some_and(|it| !case.is_ready(it))
    };
    let nodes = Vec::from_iter(
        case.survivors()
            .filter(|(_, it)| it.service_targets.iter().any(is_stale)),
    );
    let (first, machine) = nodes.first()?;
    let error = machine.errors.iter().find(|it| it.program == "kube-proxy");
    let has_pod = case
        .snapshot
        .pods
        .iter()
        .any(|it| it.node == **first && it.name.contains("kube-proxy") && it.ready);
    Some(
        Finding::new(
            FindingKind::StaleEndpoints,
            format!(
                "kube-proxy on {} does not update its rules",
                list(nodes.iter().map(|(name, _)| name))
            ),
        )
        .seen([format!(
            "they lead to a lost machine, which the Endpoints of {} no longer list",
            service.name
        )])
        .seen((!has_pod).then(|| format!("{first} has no ready pod of kube-proxy")))
        .seen(error.map(|it| format!("it logs `{}`", case.with_names(&it.message)))),
    )
}
