//! Installs kubeadm's CoreDNS addon after all nodes have joined.
//!
//! By default, kubeadm installs CoreDNS while only the first master exists. Both replicas then run
//! on that master, which makes it a single point of failure for DNS:
//! <https://github.com/kubernetes/kubeadm/issues/2615>.

use std::time::Duration;

use minijinja::context;
use quorate_remote::template::render;

use crate::provisioner::{Provisioner, Result};

const TIMEOUT: Duration = Duration::from_secs(90);
const COREFILE: &str = "/etc/kubernetes/Corefile";

/// Installs CoreDNS, if the node image includes it. Does not wait for it to become ready; the
/// cluster health check does that.
pub(crate) async fn start(provisioner: &Provisioner) -> Result {
    if provisioner.image.software.coredns.is_none() {
        return Ok(());
    }
    let first = provisioner.first_master();
    let work = |_| async {
        let domain = provisioner.recipe.kubernetes.kubeadm.dns_domain();
        let corefile = render(include_str!("Corefile"), context! { domain })?;
        provisioner
            .upload(first, COREFILE, "644", &corefile)
            .await?;
        provisioner
            .script(first, "dns", include_str!("dns.sh"), &[COREFILE])
            .await
    };
    provisioner
        .step("install CoreDNS", Some(first), TIMEOUT, work)
        .await
        .map(drop)
}
