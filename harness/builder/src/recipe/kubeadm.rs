//! The user's patches for the kubeadm configuration, and the values that Quorate reads from them.

use std::net::Ipv4Addr;
use std::time::Duration;

use ipnet::Ipv4Net;
use jiff::SignedDuration;
use quorate_model::Role;
use serde_json::Value as Json;

/// Patches for the generated kubeadm configuration, merged by kind. Each is a v1beta4 document, or
/// `null` if the user supplied none.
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

/// A user-provided file to copy to the masters. It may contain keys.
#[derive(Debug, Clone)]
pub struct UploadedFile {
    /// The destination, an absolute path.
    pub path: String,
    /// The text of the file.
    pub content: String,
}

impl Kubeadm {
    /// Returns the InitConfiguration or JoinConfiguration patch for a role. Workers fall back to
    /// the masters' patch if they have none.
    pub(crate) fn node(&self, role: Role) -> &Json {
        if role == Role::Worker && !self.workers.is_null() {
            &self.workers
        } else {
            &self.masters
        }
    }

    /// Returns every patch with its document kind. The masters' patch is listed as
    /// `InitConfiguration`, and the workers' as `JoinConfiguration`.
    pub fn documents(&self) -> [(&'static str, &Json); 5] {
        [
            ("ClusterConfiguration", &self.cluster),
            ("InitConfiguration", &self.masters),
            ("JoinConfiguration", &self.workers),
            ("KubeletConfiguration", &self.kubelet),
            ("KubeProxyConfiguration", &self.proxy),
        ]
    }

    /// Returns the cluster's DNS domain.
    pub(crate) fn dns_domain(&self) -> &str {
        let domain = self.cluster["networking"]["dnsDomain"].as_str();
        domain.unwrap_or("cluster.local")
    }

    /// Returns the subnet for Service cluster IPs.
    pub fn service_subnet(&self) -> Ipv4Net {
        const DEFAULT: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(10, 96, 0, 0), 12);
        let subnet = self.cluster["networking"]["serviceSubnet"].as_str();
        subnet
            .and_then(|subnet| subnet.parse().ok())
            .unwrap_or(DEFAULT)
    }

    /// Returns the interval at which kubelet renews its node Lease: a quarter of the Lease
    /// duration.
    pub(crate) fn lease_renewal(&self) -> Duration {
        let seconds = self.kubelet["nodeLeaseDurationSeconds"].as_u64();
        Duration::from_secs(seconds.filter(|seconds| *seconds > 0).unwrap_or(40)) / 4
    }

    /// Returns kubelet's graceful node shutdown period, or `None` if the feature is disabled.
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

/// Parses a Go duration, such as `1m30s`.
fn go_duration(text: &str) -> Option<Duration> {
    text.parse::<SignedDuration>().ok()?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn shutdown_grace_is_none_unless_a_period_is_configured() {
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
