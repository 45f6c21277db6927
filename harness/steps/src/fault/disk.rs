//! `fill-disk` fills etcd's disk or the volumes of some pods. `slow-disk` limits how fast etcd can write.

use futures::FutureExt;
use kube::ResourceExt;
use quorate_model::text::format_size;
use quorate_model::{
    ETCD_DISK, Effect, FaultAction, MachineName, PodSelector, SelectorArgument, Service, Target,
};
use quorate_remote::capability::Capability;
use quorate_syntax::table::Field;
use quorate_syntax::{Problems, size, text_schema};
use serde_json::json;

use super::definition::{FaultSpec, Script, args};
use super::error::Result;
use super::in_pods::ON;
use super::key::{FaultYaml, Key, Shape};
use super::tools::FaultTools;
use super::{etcd, key, pod};
use crate::constructors;

/// etcd takes two logs of 64 MB as soon as it starts, so this much is never free.
const NEVER_FREE: u64 = ETCD_DISK / 4 * 3;
/// The highest limit, in bytes per second. A busy member writes a few MiB.
const FASTEST: u64 = 128 << 20;

const PODS: Field = Field::optional(
    "pods: app=db",
    "Act on the volumes of the pods with these labels instead of etcd's disk",
    text_schema,
);

pub(super) static FILL: Key = Key {
    field: Field::required(
        "fill-disk: { on: master2 }",
        "Fill etcd's disk, or the volumes of pods",
        || FILL.schema(),
    ),
    doc: "\
        Without `pods`, the fault fills the disk of the etcd member. If Quorate builds the \
        cluster, etcd gets a file system of 512 MiB for this purpose. In an existing cluster, \
        etcd's data must already be on a separate file system.\n\n\
        With `pods`, it fills all volumes of these pods. Each pod must have a \
        [volume](topology.md#volumes) of the class `standard`, so this works only in clusters \
        that Quorate builds.\n\n\
        The disk stays full: Quorate takes the space of a deleted file within half a second. If \
        etcd has stopped, `restore` restarts kubelet to skip its back-off, unless kubelet uses \
        the API server on its own machine.",
    what: "`fill-disk`",
    fields: &[
        ON,
        PODS,
        Field::optional(
            "leave: 1MiB",
            "Space to leave free, for etcd less than 384MiB. Default: none",
            size::schema,
        ),
    ],
    value: Shape::Mapping(decode_fill),
    spec: |fault| Some(on_disk_of(fault, fill(fault.parameter("leave")?))),
};
pub(super) static SLOW: Key = Key {
    field: Field::required(
        "slow-disk: { on: master2, rate: 1MiB }",
        "Limit how fast etcd can write to its disk",
        || SLOW.schema(),
    ),
    doc: "If etcd's pod is replaced while the fault is active, the run is `error`.",
    what: "`slow-disk`",
    fields: &[
        key::ON,
        Field::required(
            "rate: 1MiB",
            "Bytes per second, at most 128MiB",
            size::schema,
        ),
    ],
    value: Shape::Mapping(decode_slow),
    spec: slow,
};

/// Reads whose volumes are meant. Without pods, the step must clearly mean etcd.
fn decode_pods(given: &FaultYaml<'_>, problems: &mut Problems) -> Option<PodSelector> {
    if given.fields.get("pods").is_some() {
        return given.pods(problems);
    }
    match (given.fields.get("on"), &given.on) {
        (None, _) => {
            problems
                .error(&given.node.place, "this step does not say which disk it means")
                .fix("add `on: MACHINE` for etcd's disk, or `pods: LABEL=VALUE` for the volumes of pods");
        }
        (
            Some(on),
            Some(Target::Selector {
                of: Some(SelectorArgument::Pods(pods)),
                ..
            }),
        ) => {
            problems
                .error(
                    &on.place,
                    "this would act on etcd's disk, not on the volumes of these pods",
                )
                .fix(format!("add `pods: \"{pods}\"`"));
        }
        _ => {}
    }
    None
}

/// Turns the fault of etcd's disk into one of volumes if the step names pods.
fn on_disk_of(fault: &FaultAction, of_etcd: FaultSpec) -> FaultSpec {
    if !fault.hits_only_pods() {
        return of_etcd;
    }
    FaultSpec {
        effects: Vec::new(),
        acts_on: Some(Service::Kubelet),
        requires: Some(Capability::Volumes),
        look_up: Some(|tools, machine, verb| pod_ids(tools, machine, verb).boxed_local()),
        needs_to_restore: &[],
        ..of_etcd
    }
}

async fn pod_ids(
    tools: &FaultTools<'_>,
    machine: &MachineName,
    verb: &FaultAction,
) -> Result<Vec<String>> {
    let pods = pod::find(tools, machine, verb).await?;
    let ids = pods.iter().filter_map(ResourceExt::uid).collect();
    tools.active.remember_hit(machine, verb, pods);
    Ok(ids)
}

fn decode_fill(given: &FaultYaml<'_>, problems: &mut Problems) -> Option<FaultAction> {
    let pods = decode_pods(given, problems);
    let leave = given
        .fields
        .read("leave", problems, size::decode)
        .unwrap_or(0);
    let problem = format!(
        "etcd's disk never has {} free, so this would do nothing",
        format_size(leave)
    );
    given.check(
        "leave",
        leave < NEVER_FREE || pods.is_some(),
        problem,
        "write less than `leave: 384MiB`",
        problems,
    )?;
    Some(FaultAction {
        pods,
        ..given.fault(json!({ "leave": leave }))
    })
}

fn decode_slow(given: &FaultYaml<'_>, problems: &mut Problems) -> Option<FaultAction> {
    let rate = given.fields.read("rate", problems, size::decode)?;
    let problem = format!("{}/s is too fast to slow anything down", format_size(rate));
    given.check(
        "rate",
        rate <= FASTEST,
        problem,
        "write at most `rate: 128MiB`",
        problems,
    )?;
    Some(given.fault(json!({ "rate": rate })))
}

fn fill(leave: u64) -> FaultSpec {
    FaultSpec {
        details: if leave > 0 {
            format!("leaving {}", format_size(leave))
        } else {
            String::new()
        },
        effects: vec![Effect::EtcdImpaired],
        acts_on: Some(Service::Etcd),
        // kubelet is restarted if etcd has ended.
        needs_to_restore: &[Service::Kubelet, Service::Containerd],
        requires: Some(Capability::SeparateDisk),
        programs: &["ps", "fallocate"],
        without_kubeadm: Some(etcd::CUT_OFF),
        script: Some(Box::new(move |tools, _| Script {
            text: include_str!("fill-disk.sh"),
            inject: args(&[&tools.layout.manifests, &"fill", &leave]),
            undo: args(&[&tools.layout.manifests, &"free"]),
        })),
        // A machine remembers one such fault, and `slow-disk` measures the disk with a file.
        excludes: Some(Box::new(|next, _| {
            next.name == FILL.name() || next.name == SLOW.name()
        })),
        ..FaultSpec::on_machine(
            "creates the file `quorate-fill` beside etcd's data, and a systemd unit that keeps the disk full",
        )
    }
}

fn slow(fault: &FaultAction) -> Option<FaultSpec> {
    let rate: u64 = fault.parameter("rate")?;
    Some(FaultSpec {
        details: format!("to {}/s", format_size(rate)),
        acts_on: Some(Service::Etcd),
        needs: &[Service::Etcd],
        requires: Some(Capability::DiskRate),
        programs: &["findmnt"],
        without_kubeadm: Some(etcd::CUT_OFF),
        script: Some(Box::new(move |tools, _| Script {
            text: include_str!("slow-disk.sh"),
            inject: args(&[&tools.layout.manifests, &"add", &rate]),
            undo: args(&[&tools.layout.manifests, &"remove"]),
        })),
        // A machine remembers one such fault, and a member that starts again has no limit.
        excludes: Some(Box::new(|next, spec| {
            next.name == SLOW.name() || spec.uses(Service::Etcd)
        })),
        ..FaultSpec::on_machine("limits the control groups of etcd's pod")
    })
}

impl constructors::Fault {
    /// Fills the file system that holds etcd's data. [`restore`](Self::restore) reverts it.
    ///
    /// YAML: `fill-disk: { on: master2 }`
    pub fn fill_disk(on: impl Into<constructors::Target>) -> Self {
        Self(json!({ "fill-disk": { "on": on.into() } }))
    }

    /// Like [`fill_disk`](Self::fill_disk), but leaves some space free, from 1 KiB to less than 384
    /// MiB.
    ///
    /// YAML: `fill-disk: { on: master2, leave: 1MiB }`
    pub fn fill_disk_leaving(
        on: impl Into<constructors::Target>,
        size: constructors::Size,
    ) -> Self {
        Self(json!({ "fill-disk": { "on": on.into(), "leave": size } }))
    }

    /// Limits how fast etcd can write to its disk. The rate is from 1 KiB/s to 128 MiB/s.
    /// [`restore`](Self::restore) reverts it.
    ///
    /// YAML: `slow-disk: { on: master2, rate: 1MiB }`
    pub fn slow_disk(on: impl Into<constructors::Target>, per_second: constructors::Size) -> Self {
        Self(json!({ "slow-disk": { "on": on.into(), "rate": per_second } }))
    }

    /// Fills the volumes of the pods that a label selector matches on these nodes.
    /// [`restore`](Self::restore) reverts it.
    ///
    /// YAML: `fill-disk: { pods: app=db, on: worker1 }`
    pub fn fill_volumes(selector: impl Into<String>, on: impl Into<constructors::Target>) -> Self {
        Self(json!({ "fill-disk": { "pods": selector.into(), "on": on.into() } }))
    }
}

#[cfg(test)]
mod tests {
    use crate::constructors::tests::assert_documented;
    use crate::constructors::{Fault, Size};

    #[test]
    fn constructors_equal_their_yaml() {
        let values = [
            Fault::fill_disk("master2"),
            Fault::fill_disk_leaving("master2", Size::mib(1)),
            Fault::slow_disk("master2", Size::mib(1)),
            Fault::fill_volumes("app=db", "worker1"),
        ];
        assert_documented(include_str!("disk.rs"), &values);
    }
}
