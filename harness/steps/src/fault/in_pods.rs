//! `pods` in `pause`, `isolate`, `block` and `slow`: the fault hits some pods, and
//! spares the rest of their nodes.

use futures::FutureExt;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use quorate_model::{Effect, FaultAction, MachineName, Service};
use quorate_remote::capability::Capability;
use quorate_syntax::{Field, Problems, target, text_schema};
use sha2::{Digest, Sha256};

use super::api::is_static;
use super::definition::{FaultSpec, Script, args};
use super::error::{FaultError, Result};
use super::key::FaultYaml;
use super::pod;
use super::tools::FaultTools;

const SCRIPT: &str = concat!(
    include_str!("nft.sh"),
    "slow() {\n",
    include_str!("slow.sh"),
    "}\n",
    include_str!("in-pods.sh")
);

pub(super) const ON: Field = Field::optional(
    "on: master2",
    "Machines to act on. Default with `pods`: all nodes with such a pod",
    target::schema,
);
pub(super) const PODS: Field = Field::optional(
    "pods: app=db",
    "Act only on [the pods with these labels](#faults-in-pods)",
    text_schema,
);

/// Confines a fault to the pods of its step, if that names any.
pub(super) fn decode(
    fault: FaultAction,
    given: &FaultYaml<'_>,
    problems: &mut Problems,
) -> Option<FaultAction> {
    if given.fields.get("pods").is_some() {
        return Some(FaultAction {
            pods: Some(given.pods(problems)?),
            ..fault
        });
    }
    given.check(
        "on",
        given.fields.get("on").is_some(),
        "this step does not say what it acts on",
        "add `on: MACHINE`, or `pods: LABEL=VALUE`",
        problems,
    )?;
    Some(fault)
}

/// The spec of a fault that `in-pods.sh` injects. `how` describes its changes, and `arguments`
/// returns the parameters that the script takes after the name of the fault.
pub(super) fn spec(
    fault: &FaultAction,
    how: &'static str,
    arguments: impl Fn(&FaultTools<'_>, &MachineName) -> Vec<String> + Send + Sync + 'static,
) -> FaultSpec {
    let name = fault.name.clone();
    let id = format!(
        "{name}-{:.8x}",
        Sha256::digest(format!("{fault} {:?}", fault.injected_by))
    );
    FaultSpec {
        acts_on: Some(Service::Kubelet),
        script: Some(Box::new(move |tools, machine| Script {
            text: SCRIPT,
            inject: [args(&[&id, &name]), arguments(tools, machine)].concat(),
            undo: args(&[&id, &"restore"]),
        })),
        look_up: Some(|tools, machine, verb| look_up(tools, machine, verb).boxed_local()),
        ..FaultSpec::on_machine(how)
    }
}

/// The spec of a fault that drops packets inside the network namespaces of the pods.
pub(super) fn firewall(fault: &FaultAction, arguments: Vec<String>) -> FaultSpec {
    let how = "drops packets with nftables tables named `quorate-…` in the pods";
    FaultSpec {
        requires: Some(Capability::EgressFilter),
        programs: &["nft"],
        ..spec(fault, how, move |_, _| arguments.clone())
    }
}

/// The pods, as arguments of the script.
async fn look_up(
    tools: &FaultTools<'_>,
    machine: &MachineName,
    verb: &FaultAction,
) -> Result<Vec<String>> {
    let mut arguments = vec!["--".to_owned()];
    let here = pod::find(tools, machine, verb).await?;
    for pod in &here {
        if tools.active.has_already(pod, verb) {
            return Err(FaultError::Refused(format!(
                "{} still has this fault from an earlier step: end that with `restore` first",
                pod.name_any()
            )));
        }
        arguments.push(argument(pod, !verb.has(&Effect::PodsFrozen))?);
    }
    tools.active.remember_hit(machine, verb, here);
    Ok(arguments)
}

fn argument(pod: &Pod, is_about_network: bool) -> Result<String> {
    let name = pod.name_any();
    if is_static(pod) {
        return Err(FaultError::Refused(format!(
            "{name} is a static pod: use a fault of its machine or its service"
        )));
    }
    let addresses = pod.status.iter().flat_map(|it| it.pod_ips.iter().flatten());
    let addresses = Vec::from_iter(addresses.map(|it| it.ip.as_str()));
    if is_about_network && addresses.iter().any(|it| it.contains(':')) {
        return Err(FaultError::Refused(format!(
            "{name} has an IPv6 address, and this fault covers only IPv4"
        )));
    }
    Ok(format!(
        "{name}/{}/{}",
        pod.uid().unwrap_or_default(),
        addresses.first().unwrap_or(&"")
    ))
}
