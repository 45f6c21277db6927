//! Writes a scenario that fails if a finding is true, and passes once it is fixed.

use quorate_diagnosis::predict::{Failure, ImpactTarget, Rule, Severity, Subject, Trigger};
use quorate_model::{MachineName, OwnerKind, Scheme};
use schemars::JsonSchema;
use serde::Serialize;

use super::Finding;

/// A larger zone is not suggested as a test.
const MAX_MACHINES: usize = 10;

/// A scenario for `quorate run`.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct Scenario {
    /// The ID of the finding that the scenario tests.
    pub(super) finding: String,
    /// The contents of the scenario file.
    pub(super) yaml: String,
}

impl Scenario {
    /// Returns `None` if no fault and check can expose the finding.
    pub(super) fn testing(finding: &Finding, failures: &[Failure]) -> Option<Self> {
        let prediction = &finding.prediction;
        // Only a client that writes to the database can tell whether it has lost data.
        if prediction.severity == Severity::Note || prediction.rule == Rule::DataLoss {
            return None;
        }
        let invariant = prediction.targets.iter().find_map(|target| {
            let threshold = match prediction.rule {
                Rule::SlowFailover => "error-rate-below: 5%",
                _ => "outage-below: 10s",
            };
            Some((&**target, probe(target, threshold)?))
        });
        // Of several machines, pick one that the site depends on.
        let affects_site = |machine: &&MachineName| {
            let failure = failures
                .iter()
                .find(|it| it.domain.name == machine.as_str());
            let mut impacts = failure.into_iter().flat_map(|failure| &failure.impacts);
            impacts.any(|impact| invariant.iter().any(|(site, _)| impact.target == **site))
        };
        let machines = &prediction.machines;
        let machine: &str = match &machines[..] {
            [only] => only,
            _ => machines.iter().find(affects_site).or(machines.first())?,
        };

        let all = format!("[{}]", machines.join(", "));
        let (fault, on) = match &prediction.trigger {
            Trigger::Now => return None,
            Trigger::ZoneFails { .. } if machines.len() > MAX_MACHINES => return None,
            Trigger::Fails => (format!("kill: {machine}"), machine),
            Trigger::ZoneFails { .. } => (format!("kill: {all}"), all.as_str()),
            Trigger::Reboots => (format!("reboot: {machine}"), machine),
            Trigger::Drained => (format!("drain: {machine}"), machine),
            Trigger::ServiceStops { service } => {
                let fault = format!("stop-service: {{ service: {service}, on: {machine} }}");
                (fault, machine)
            }
        };
        let mut steps = vec![fault];
        match &invariant {
            Some(_) => steps.push("hold: 90s".to_owned()),
            None if prediction.trigger == Trigger::Drained => {}
            None => steps.extend(checks(finding)?),
        }
        if prediction.trigger != Trigger::Reboots {
            steps.push(format!("restore: {on}"));
        }
        let always = invariant.map(|(_, probe)| format!("always: [{probe}], "));
        let always = always.unwrap_or_default();
        Some(Self {
            finding: finding.id.clone(),
            yaml: format!("{{ name: test, {always}steps: [{}] }}", steps.join(", ")),
        })
    }
}

/// Returns an invariant that sends requests to a site or to cluster DNS.
fn probe(target: &ImpactTarget, threshold: &str) -> Option<String> {
    let ImpactTarget::Site {
        entry,
        scheme,
        host,
        path,
        ..
    } = target
    else {
        let lookup = "lookup: { name: kubernetes.default.svc, from: nodes, outage-below: 10s }";
        return (*target == ImpactTarget::Dns).then(|| lookup.to_owned());
    };
    let options = match scheme {
        Scheme::Other => return None,
        Scheme::Http if path == "/" => "",
        // The scenario tests availability, so a private certificate must not stop it.
        Scheme::Https if path == "/" => ", insecure: true",
        // A port may punish connections, and a path may be an action. `sites` probes both safely.
        Scheme::Tcp => return Some(format!("sites: {{ include: {entry}, {threshold} }}")),
        Scheme::Http | Scheme::Https => {
            let route = format!("{entry}:*{path}");
            return Some(format!("sites: {{ include: {route:?}, {threshold} }}"));
        }
    };
    let mut site = format!("{}: {}", entry.kind, entry.name);
    if let Some(host) = host {
        site += &format!(", headers: {{ Host: {host} }}");
    }
    Some(format!("http: {{ {site}{options}, {threshold} }}"))
}

/// Returns the steps that notice the failure of something that cannot be probed.
fn checks(Finding { prediction, .. }: &Finding) -> Option<Vec<String>> {
    if prediction.subject.component().is_some() {
        let is_reboot = prediction.trigger == Trigger::Reboots;
        let within = if is_reboot { "5m" } else { "2m" };
        return Some(vec![format!(
            "expect: {{ cluster: working, within: {within} }}"
        )]);
    }
    // Only the application's own clients can tell whether it has a quorum.
    let Subject::Workload { owner, .. } = &prediction.subject else {
        return None;
    };
    let is_countable = matches!(owner.kind, OwnerKind::Deployment | OwnerKind::StatefulSet);
    if !is_countable || matches!(prediction.rule, Rule::Quorum | Rule::NoFailover) {
        return None;
    }
    // With its namespace, the workload need not be in a manifest that Quorate knows.
    let workload = format!(
        "{}: {}/{}",
        owner.kind.as_str(),
        owner.namespace,
        owner.name
    );
    let check = format!("expect: {{ {workload}, pods: at-least 1, within: 10s }}");
    Some(vec!["hold: 90s".to_owned(), check])
}

#[cfg(test)]
mod tests {
    use quorate_model::{EntryKind, EntryPoint};

    use super::*;

    #[test]
    fn only_a_front_page_gets_a_request_of_its_own() {
        for (scheme, path, expected) in [
            (Scheme::Http, "/", "http: { ingress: shop/web, LIMIT }"),
            (
                Scheme::Http,
                "/hooks/redeploy",
                r#"sites: { include: "ingress/shop/web:*/hooks/redeploy", LIMIT }"#,
            ),
            (
                Scheme::Tcp,
                "/",
                "sites: { include: ingress/shop/web, LIMIT }",
            ),
        ] {
            let site = ImpactTarget::Site {
                name: "shop.example.com".to_owned(),
                entry: EntryPoint::new(EntryKind::Ingress, "shop/web"),
                scheme,
                host: None,
                path: path.to_owned(),
            };
            assert_eq!(probe(&site, "LIMIT").unwrap(), expected);
        }
    }
}
