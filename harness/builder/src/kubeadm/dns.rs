//! Starts the cluster's DNS with the addon of kubeadm, if there is a CoreDNS.
//!
//! kubeadm would do so when only the first master exists. Both pods would start and stay there, and
//! the cluster would lose its DNS with this master: <https://github.com/kubernetes/kubeadm/issues/2615>.

use std::time::Duration;

use minijinja::context;
use quorate_remote::template::render;

use crate::provisioner::{Provisioner, Result};

const DEADLINE: Duration = Duration::from_secs(90);
const COREFILE: &str = "/etc/kubernetes/Corefile";

/// Starts the DNS. The health check waits until it answers.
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
        .step("start the DNS", Some(first), DEADLINE, work)
        .await
        .map(drop)
}
