//! The user's patches for the kubeadm configuration, and the values that Quorate reads from them.

use std::net::Ipv4Addr;
use std::time::Duration;

use ipnet::Ipv4Net;
use jiff::SignedDuration;
use quorate_model::Role;
use serde_json::Value as Json;

/// Patches for the generated kubeadm configuration, merged by kind. Each has the shape of v1beta4,
/// or is `null` if the user wrote none.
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
    pub files: Vec<UploadedFile>,
}

/// A user's file that is copied to machines. It may contain keys.
#[derive(Debug, Clone)]
pub struct UploadedFile {
    /// The destination, an absolute path.
    pub path: String,
    /// The text of the file.
    pub content: String,
}

impl Kubeadm {
    /// The InitConfiguration or JoinConfiguration of a node. Without one of their own, workers get
    /// that of the masters.
    pub(crate) fn node(&self, role: Role) -> &Json {
        if role == Role::Worker && !self.workers.is_null() {
            &self.workers
        } else {
            &self.masters
        }
    }

    /// Every patch, with the kind of document that it applies to. `InitConfiguration` stands for
    /// masters and `JoinConfiguration` for workers.
    pub fn documents(&self) -> [(&'static str, &Json); 5] {
        [
            ("ClusterConfiguration", &self.cluster),
            ("InitConfiguration", &self.masters),
            ("JoinConfiguration", &self.workers),
            ("KubeletConfiguration", &self.kubelet),
            ("KubeProxyConfiguration", &self.proxy),
        ]
    }

    /// The DNS domain of Services.
    pub(crate) fn dns_domain(&self) -> &str {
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
    pub(crate) fn lease_renewal(&self) -> Duration {
        let seconds = self.kubelet["nodeLeaseDurationSeconds"].as_u64();
        Duration::from_secs(seconds.filter(|seconds| *seconds > 0).unwrap_or(40)) / 4
    }

    /// How long kubelet delays the shutdown of its machine to stop the pods, if it does.
    pub(crate) fn shutdown_grace(&self) -> Option<Duration> {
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
fn go_duration(text: &str) -> Option<Duration> {
    text.parse::<SignedDuration>().ok()?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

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
