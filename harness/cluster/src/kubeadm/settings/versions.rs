//! The versions of Kubernetes and etcd in a ClusterConfiguration. They choose the software of the
//! machines. kubeadm then gets the versions that the machines really have.

use quorate_model::problem::Problem;
use quorate_model::{KubernetesVersion, Treatment};
use quorate_syntax::Node;

use super::Reader;

const DEFAULT: &str = "Quorate's default version";

impl Reader<'_> {
    /// Reads `kubernetesVersion`: a version, or a label such as `stable-1.33`.
    pub(super) fn kubernetes_version(&mut self, node: &Node) -> Treatment {
        let text = node.scalar().unwrap_or(node.place.text());
        let mut prefixes = ["v", "stable-", "latest-"].into_iter();
        let text = prefixes
            .find_map(|it| text.strip_prefix(it))
            .unwrap_or(text);
        // Vendors add their build, as in `1.33.4+vendor.1`.
        let text = text.split_once('+').map_or(text, |(version, _)| version);
        self.found.kubeadm.versions.kubernetes = text.starts_with("1.").then(|| text.to_owned());
        match (
            text.parse::<KubernetesVersion>(),
            &self.surroundings.version,
        ) {
            (Ok(_), None) => Treatment::Taken,
            (Ok(written), Some(chosen)) if chosen.includes(&written) => Treatment::Taken,
            (_, Some(chosen)) => {
                let by = format!("{chosen}, from the topology or the command line");
                Treatment::replaced(by)
            }
            (Err(_), None) if matches!(text, "stable" | "latest" | "1") => {
                Treatment::replaced(DEFAULT)
            }
            (Err(Problem { what, fix }), None) => {
                let problem = format!("{what}, so the cluster gets the default version");
                let fix = format!("choose one with `kubernetes.version` in the topology: {fix}");
                self.problems.warning(&node.place, problem).fix(fix);
                Treatment::replaced(DEFAULT)
            }
        }
    }

    /// Reads the tag of etcd's image, such as `3.5.21-0`.
    pub(super) fn etcd_version(&mut self, node: &Node) -> Treatment {
        let tag = node.scalar().unwrap_or_default().trim_start_matches('v');
        let version = &mut self.found.kubeadm.versions.etcd;
        *version = tag
            .split(['-', '_', '@'])
            .next()
            .and_then(|it| it.parse().ok());
        match version {
            Some(_) => Treatment::Taken,
            None => Treatment::replaced("kubeadm's default, because this tag is not a version"),
        }
    }
}
