//! Control plane components that run only once, or have a flag that prevents a failover.

use std::collections::BTreeSet;

use quorate_model::snapshot::Snapshot;

use super::inventory::{
    API_SERVER, CONTROLLER_MANAGER, ETCD, SCHEDULER, api_endpoints, component, instances, running,
};
use super::{Forecast, Prediction, Rule, Severity, Trigger};

pub(super) fn predict(snapshot: &Snapshot, forecast: &mut Forecast) {
    let api_servers = instances(snapshot, API_SERVER);
    // Managed control planes, and some controllers of k0s, are not nodes.
    if api_servers.len() < api_endpoints(snapshot).len().max(1) {
        forecast.unknown(
            "the control plane",
            "not all of it runs on visible machines",
        );
    } else {
        single_instances(snapshot, forecast);
    }
    if api_servers.iter().all(|server| server.flags.is_empty()) {
        forecast.unknown(
            "the control plane's flags",
            "no static pod shows them; downtimes assume the defaults",
        );
    }
    for program in [ETCD, API_SERVER, CONTROLLER_MANAGER] {
        let instances = instances(snapshot, program);
        // A lone instance has nothing to fail over to.
        for instance in instances.iter().filter(|_| instances.len() > 1) {
            for (flag, value) in &instance.flags {
                if let Some((rule, trigger, summary, fix)) = harmful_flag(flag, value) {
                    let setting = format!("{program} runs with {flag}={value}");
                    forecast.add(
                        Prediction::new(
                            Severity::Critical,
                            rule,
                            component(program).into(),
                            summary,
                        )
                        .when(trigger, [&instance.machine])
                        .evidence([setting.trim_end_matches('=')])
                        .fix(fix),
                    );
                }
            }
        }
    }
}

fn single_instances(snapshot: &Snapshot, forecast: &mut Forecast) {
    // Only the worst consequence is reported for each machine.
    let mut reported = BTreeSet::new();
    for (program, summary) in [
        (API_SERVER, "the API goes down"),
        (CONTROLLER_MANAGER, "no controller replaces pods"),
        (SCHEDULER, "no new pod is scheduled"),
    ] {
        if let [machine] = running(&instances(snapshot, program))[..]
            && reported.insert(machine.to_owned())
        {
            let subject = component(program).into();
            forecast.add(
                Prediction::new(Severity::Critical, Rule::SingleInstance, subject, summary)
                    .when(Trigger::Fails, [machine])
                    .evidence([format!("only {machine} runs {program}")])
                    .fix("run the whole control plane on three masters"),
            );
        }
    }
}

/// Returns the rule, trigger, summary and fix for a harmful flag.
fn harmful_flag(flag: &str, value: &str) -> Option<(Rule, Trigger, &'static str, &'static str)> {
    let disables_lifecycle =
        |name: &str| ["-nodelifecycle", "-node-lifecycle-controller"].contains(&name);
    match flag {
        "--force-new-cluster" if value != "false" => Some((
            Rule::Restart,
            Trigger::Reboots,
            "etcd leaves the other members and forms a cluster of its own",
            "remove the flag, which is only for the first start after a recovery",
        )),
        "--endpoint-reconciler-type" if value != "lease" => Some((
            Rule::NoFailover,
            Trigger::Fails,
            "the Service default/kubernetes keeps sending requests to the failed API server",
            "remove the flag; the default, `lease`, drops a failed API server after 15 s",
        )),
        "--controllers" if value.split(',').any(disables_lifecycle) => Some((
            Rule::NoFailover,
            Trigger::Fails,
            "the node stays Ready, and its pods are never replaced",
            "enable the node lifecycle controller",
        )),
        _ => None,
    }
}
