//! The software versions that the user's kubeadm configuration names.

use quorate_model::KubernetesVersion;
use semver::Version;

/// The versions in a kubeadm configuration. A run that cannot get them uses others, and says so.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WrittenVersions {
    /// Such as `1.33.4` or `1.33`.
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
