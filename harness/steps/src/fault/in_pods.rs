//! `pods` in `pause`, `isolate`, `partition`, `block` and `slow`: the fault hits some pods, and
//! spares the rest of their nodes.

use std::collections::BTreeSet;
use std::net::IpAddr;

use futures::FutureExt;
use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use quorate_model::{Effect, FaultAction, MachineName, Peers, Selector, Service};
use quorate_observers::probe::locate;
use quorate_observers::probe::locate::RunningPod;
use quorate_remote::capability::Capability;
use quorate_syntax::{Field, Problems, target, text_schema};
use sha2::{Digest, Sha256};

use super::api::{has_ended, is_static};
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
        look_up_again: Some(|tools, on, verb| current_peers(tools, on, verb).boxed_local()),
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

/// The addresses and the pods that the script needs.
async fn look_up(
    tools: &FaultTools<'_>,
    machine: &MachineName,
    verb: &FaultAction,
) -> Result<Vec<String>> {
    let mut arguments = match (&verb.pods, &verb.from) {
        (Some(pods), Some(from)) => partition(tools, machine, verb, pods, from).await?,
        _ => Vec::new(),
    };
    arguments.push("--".to_owned());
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

/// The kind of a partition, the addresses of its peers, and those of its own pods, which still reach each
/// other. If the peers are machines, the addresses of their pods follow.
async fn partition(
    tools: &FaultTools<'_>,
    machine: &MachineName,
    verb: &FaultAction,
    pods: &Selector,
    from: &Peers,
) -> Result<Vec<String>> {
    let own = addresses(on(tools.step_machines, pod::locate(tools, pods).await?));
    let mut pods_of_machines = BTreeSet::new();
    let (kind, peers) = match from {
        Peers::Others => {
            // The rules cover all addresses. These are for the proof.
            let mut neighbors = all_pods(tools).await?;
            neighbors.retain(|pod| pod.machine == machine.as_str() && !pod.host_network);
            let mut peers = addresses(neighbors);
            peers.extend(tools.others(machine));
            ("others", peers)
        }
        Peers::Pods(peers) => {
            let peers = peer_pods(tools, peers).await?;
            if let Some(RunningPod { name, machine, .. }) = peers.iter().find(|it| it.host_network)
            {
                return Err(FaultError::Refused(format!(
                    "{name} has no network of its own: write `from: {machine}`"
                )));
            }
            ("pods", addresses(peers))
        }
        _ => {
            let machines = peer_machines(tools, verb, from);
            let mut pods = on(&machines, all_pods(tools).await?);
            pods.retain(|pod| !pod.host_network);
            pods_of_machines = addresses(pods);
            let of_machines = addresses_of_machines(tools, &machines, machine).await;
            ("machines", &pods_of_machines | &of_machines)
        }
    };
    let peers = Vec::from_iter(&peers - &own);
    if peers.is_empty() {
        return Err(FaultError::Refused(format!(
            "`from` names nothing that runs, apart from the pods with `{pods}`"
        )));
    }
    let mut arguments = args(&[&kind, &peers.join(","), &Vec::from_iter(own).join(",")]);
    if !pods_of_machines.is_empty() {
        arguments.push(Vec::from_iter(pods_of_machines).join(","));
    }
    Ok(arguments)
}

fn peer_machines(tools: &FaultTools<'_>, verb: &FaultAction, from: &Peers) -> Vec<MachineName> {
    let machines = tools
        .fleet
        .machines()
        .filter(|it| from.include(&it.name, it.role));
    let mut machines = Vec::from_iter(machines.map(|it| it.name.clone()));
    if *from == Peers::OtherMasters {
        // After the step, only the pods that it has hit show where it acted.
        machines.retain(|it| {
            !tools.step_machines.contains(it) && tools.active.hit_by(it, verb).is_empty()
        });
    }
    machines
}

/// The IPv4 addresses that lead from the machine `own` to its peers now, and the virtual address of the API if it can
/// move to them. A machine that does not answer is asked again during the partition.
async fn addresses_of_machines(
    tools: &FaultTools<'_>,
    peers: &[MachineName],
    own: &MachineName,
) -> BTreeSet<String> {
    let known = peers.iter().map(|it| tools.address(it));
    let known = known
        .chain(tools.fleet.virtual_address_of(peers))
        .map(IpAddr::V4);
    let running = peers.iter().filter(|it| !tools.active.is_down(it));
    let current = join_all(running.map(|it| tools.current_addresses(it))).await;
    let local = match peers.contains(own) {
        true => Vec::new(),
        false => tools.current_addresses(own).await.unwrap_or_default(),
    };
    let all = known
        .chain(current.into_iter().flatten().flatten())
        .filter(|it| it.is_ipv4() && !local.contains(it));
    all.map(|it| it.to_string()).collect()
}

/// The addresses that `from` names now, as the `SEEN_PEER`s of the script. The partition has not cut off
/// a new one.
async fn current_peers(
    tools: &FaultTools<'_>,
    machine: &MachineName,
    verb: &FaultAction,
) -> Result<Vec<String>> {
    let mut exposed = tools.active.hit_by(machine, verb);
    let peers = match &verb.from {
        None | Some(Peers::Others) => return Ok(Vec::new()),
        Some(Peers::Pods(peers)) => {
            let peers = addresses(peer_pods(tools, peers).await?);
            // Asked second, so that a pod is never paired with a peer that came after its end.
            exposed = tools.remaining(&exposed).await?;
            exposed.retain(|pod| !has_ended(pod));
            peers
        }
        Some(from) => {
            addresses_of_machines(tools, &peer_machines(tools, verb, from), machine).await
        }
    };
    let mut seen = Vec::from_iter(peers.clone());
    for uid in exposed.iter().filter_map(ResourceExt::uid) {
        seen.extend(peers.iter().map(|peer| format!("{peer}/{uid}")));
    }
    Ok(seen)
}

async fn all_pods(tools: &FaultTools<'_>) -> Result<Vec<RunningPod>> {
    tools
        .list_pods(async |client| locate::all_pods(client).await)
        .await
}

async fn peer_pods(tools: &FaultTools<'_>, peers: &Selector) -> Result<Vec<RunningPod>> {
    tools
        .list_pods(async |client| locate::pods_with_address(client, peers).await)
        .await
}

fn on(machines: &[MachineName], mut pods: Vec<RunningPod>) -> Vec<RunningPod> {
    pods.retain(|pod| machines.iter().any(|it| it.as_str() == pod.machine));
    pods
}

fn addresses(pods: Vec<RunningPod>) -> BTreeSet<String> {
    pods.into_iter().filter_map(|it| it.address).collect()
}
