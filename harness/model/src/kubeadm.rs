//! The settings that Quorate takes from the user's kubeadm configuration.

use std::net::Ipv4Addr;
use std::time::Duration;

use ipnet::Ipv4Net;
use jiff::SignedDuration;
use semver::Version;
use serde_json::Value as Json;

use crate::named::named;
use crate::source::Place;
use crate::{KubernetesVersion, Role};

/// What is left of the user's kubeadm configuration without its addresses, names and tokens. The
/// documents have the form of v1beta4, and are `null` if the user has none.
#[derive(Debug, Clone, Default)]
pub struct Kubeadm {
    /// The ClusterConfiguration.
    pub cluster: Json,
    /// The KubeletConfiguration.
    pub kubelet: Json,
    /// The KubeProxyConfiguration.
    pub proxy: Json,
    /// The InitConfiguration or JoinConfiguration of masters.
    pub masters: Json,
    /// The JoinConfiguration of workers.
    pub workers: Json,
    /// The files that flags refer to, by their path on the masters.
    pub files: Vec<BroughtFile>,
    /// The patches, by their file name.
    pub patches: Vec<BroughtFile>,
    /// Where the settings are written, for the errors of the programs that read them.
    pub settings: Vec<WrittenSetting>,
    /// The versions that the user's own cluster has.
    pub versions: WrittenVersions,
}

/// The versions in a kubeadm configuration. A run that cannot get them uses others, and says so.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WrittenVersions {
    /// Such as `1.33.4` or `1.33`. Quorate may not support it.
    pub kubernetes: Option<String>,
    /// The version in the tag of etcd's image.
    pub etcd: Option<Version>,
}

impl WrittenVersions {
    /// The version of Kubernetes, if Quorate supports it.
    pub fn supported(&self) -> Option<KubernetesVersion> {
        self.kubernetes.as_ref()?.parse().ok()
    }

    /// The versions of Kubernetes to try before the `chosen` one or the default, best first. A
    /// cluster that `upgrades` starts with the written version, so it needs the release after that.
    pub fn candidates(
        &self,
        chosen: Option<&KubernetesVersion>,
        upgrades: bool,
    ) -> Vec<KubernetesVersion> {
        let Some(written) = self.supported() else {
            return Vec::new();
        };
        let any_patch = KubernetesVersion {
            release: written.release,
            exact: None,
        };
        match chosen {
            None if upgrades => written.upgrade(None).into_iter().collect(),
            None if written == any_patch => vec![written],
            None => vec![written, any_patch],
            Some(chosen) if !upgrades && chosen.includes(&written) => vec![written],
            Some(_) => Vec::new(),
        }
    }
}

/// A file of the user's that is copied to machines. It may contain keys.
#[derive(Debug, Clone)]
pub struct BroughtFile {
    /// Where it goes.
    pub path: String,
    /// Its text.
    pub content: String,
    /// The program and the flag that name it, unless it is a patch.
    pub flag: Option<(Program, &'static str)>,
    /// The file itself and then its fields, each as `PATH VALUE`. The values of keys are left out.
    pub fields: Vec<WrittenSetting>,
}

/// A setting in a file.
#[derive(Debug, Clone)]
pub struct WrittenSetting {
    /// The program that reads it.
    pub program: Program,
    /// `NAME: VALUE`, or only its name if the value may be a secret.
    pub words: String,
    /// Where it is written.
    pub place: Place,
}

named! {
    /// A program that a kubeadm file configures.
    pub enum Program {
        /// kubeadm itself.
        Kubeadm = "kubeadm",
        /// The API server.
        ApiServer = "kube-apiserver",
        /// The controller manager.
        ControllerManager = "kube-controller-manager",
        /// The scheduler.
        Scheduler = "kube-scheduler",
        /// etcd.
        Etcd = "etcd",
        /// kubelet.
        Kubelet = "kubelet",
        /// kube-proxy.
        Proxy = "kube-proxy",
    }
}

impl Kubeadm {
    /// The InitConfiguration or JoinConfiguration of a node. Without one of their own, workers get
    /// that of the masters.
    pub fn node(&self, role: Role) -> &Json {
        if role == Role::Worker && !self.workers.is_null() {
            &self.workers
        } else {
            &self.masters
        }
    }

    /// The value of a flag of the control plane or of etcd, if the user sets it.
    pub fn flag(&self, program: Program, name: &str) -> Option<&str> {
        let mut flags = self.flags(program, Role::Master);
        flags.rfind(|flag| flag.0 == name).map(|flag| flag.1)
    }

    /// The names and values of the user's flags for a program on the machines of a role.
    pub fn flags(
        &self,
        program: Program,
        role: Role,
    ) -> impl DoubleEndedIterator<Item = (&str, &str)> {
        let list = match program {
            Program::ApiServer => &self.cluster["apiServer"]["extraArgs"],
            Program::ControllerManager => &self.cluster["controllerManager"]["extraArgs"],
            Program::Scheduler => &self.cluster["scheduler"]["extraArgs"],
            Program::Etcd => &self.cluster["etcd"]["local"]["extraArgs"],
            Program::Kubelet => &self.node(role)["nodeRegistration"]["kubeletExtraArgs"],
            Program::Kubeadm | Program::Proxy => &Json::Null,
        };
        let flags = list.as_array().into_iter().flatten();
        flags.filter_map(|flag| Some((flag["name"].as_str()?, flag["value"].as_str()?)))
    }

    /// The DNS domain of Services.
    pub fn dns_domain(&self) -> &str {
        let domain = self.cluster["networking"]["dnsDomain"].as_str();
        domain.unwrap_or("cluster.local")
    }

    /// The network of the cluster IPs of Services.
    pub fn service_subnet(&self) -> Ipv4Net {
        const DEFAULT: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(10, 96, 0, 0), 12);
        let subnet = self.cluster["networking"]["serviceSubnet"].as_str();
        subnet.and_then(|it| it.parse().ok()).unwrap_or(DEFAULT)
    }

    /// How often a kubelet renews its lease: four times within its duration.
    pub fn lease_renewal(&self) -> Duration {
        let seconds = self.kubelet["nodeLeaseDurationSeconds"].as_u64();
        Duration::from_secs(seconds.filter(|seconds| *seconds > 0).unwrap_or(40)) / 4
    }

    /// How long kubelet delays the shutdown of its machine to stop the pods, if it does.
    pub fn shutdown_grace(&self) -> Option<Duration> {
        let whole = self.kubelet["shutdownGracePeriod"].as_str();
        let parts = self.kubelet["shutdownGracePeriodByPodPriority"].as_array();
        let parts = parts.into_iter().flatten();
        let parts = parts.filter_map(|part| part["shutdownGracePeriodSeconds"].as_u64());
        let parts = Duration::from_secs(parts.fold(0, u64::saturating_add));
        let grace = parts.max(whole.and_then(go_duration).unwrap_or_default());
        (!grace.is_zero()).then_some(grace)
    }
}

/// Reads a duration as programs in Go write it, such as `1m30s`.
pub fn go_duration(text: &str) -> Option<Duration> {
    text.parse::<SignedDuration>().ok()?.try_into().ok()
}

/// The value of a quantity of Kubernetes, or of a percentage of `all`.
pub fn quantity(text: &str, all: f64) -> Option<f64> {
    let number = text.trim_end_matches(|it: char| it.is_alphabetic() || it == '%');
    let unit = match &text[number.len()..] {
        "" => 1.0,
        "%" => all / 100.0,
        "m" => 1e-3,
        "k" => 1e3,
        "M" => 1e6,
        "G" => 1e9,
        "T" => 1e12,
        "Ki" => 1024_f64,
        "Mi" => 1024_f64.powi(2),
        "Gi" => 1024_f64.powi(3),
        "Ti" => 1024_f64.powi(4),
        _ => return None,
    };
    Some(number.parse::<f64>().ok()? * unit)
}

/// Whether an amount of `memory` or `cpu` is more than a machine has, which has this many bytes and
/// CPUs.
#[allow(clippy::cast_precision_loss, reason = "the limit is a rough one")]
pub fn exceeds(resource: &str, amount: &str, memory: u64, cpus: u32) -> bool {
    let amount = quantity(amount, 0.0).unwrap_or_default();
    match resource {
        "memory" => amount > memory as f64,
        "cpu" => amount > f64::from(cpus),
        _ => false,
    }
}

/// Puts one of kubeadm's documents over another. Mappings are merged by key, and lists of
/// arguments by name. All other values are replaced.
pub fn merge_documents(base: &mut Json, over: &Json) {
    let Json::Object(entries) = over else {
        if !over.is_null() {
            base.clone_from(over);
        }
        return;
    };
    if !base.is_object() {
        base.clone_from(over);
        return;
    }
    for (key, value) in entries {
        match (&mut base[key], value) {
            (Json::Array(below), Json::Array(above)) if key.ends_with("xtraArgs") => {
                below.retain(|old| above.iter().all(|new| new["name"] != old["name"]));
                below.extend_from_slice(above);
            }
            (below, _) => merge_documents(below, value),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn arguments_are_merged_by_name_and_other_lists_are_replaced() {
        let flag = |name, value| json!({ "name": name, "value": value });
        let mut base = json!({ "extraArgs": [flag("a", 1), flag("b", 2)], "list": [1], "own": 1 });
        let over = json!({ "extraArgs": [flag("b", 3), flag("b", 4)], "list": [2] });
        merge_documents(&mut base, &over);
        let flags = [flag("a", 1), flag("b", 3), flag("b", 4)];
        assert_eq!(base, json!({ "extraArgs": flags, "list": [2], "own": 1 }));
    }

    #[test]
    fn a_shutdown_is_graceful_only_if_it_has_time() {
        let part = json!({ "shutdownGracePeriodSeconds": 10 });
        for (kubelet, seconds) in [
            (Json::Null, None),
            (json!({ "shutdownGracePeriod": "0s" }), None),
            (json!({ "shutdownGracePeriod": "1m30s" }), Some(90)),
            (
                json!({ "shutdownGracePeriodByPodPriority": [part, part] }),
                Some(20),
            ),
        ] {
            let kubeadm = Kubeadm {
                kubelet,
                ..Kubeadm::default()
            };
            assert_eq!(kubeadm.shutdown_grace(), seconds.map(Duration::from_secs));
        }
    }
}
