//! Starts the cluster's DNS with the addon of kubeadm, if there is a CoreDNS.
//!
//! kubeadm would do so when only the first master exists. Both pods would start and stay there, and
//! the cluster would lose its DNS with this master: <https://github.com/kubernetes/kubeadm/issues/2615>.

use std::time::Duration;

use super::context::{Provisioner, Result};

const DEADLINE: Duration = Duration::from_secs(90);
const COREFILE: &str = "/etc/kubernetes/Corefile";

/// Starts the DNS. The gate waits until it answers.
pub(super) async fn start(provisioner: &Provisioner) -> Result {
    if provisioner.image.software.coredns.is_none() {
        return Ok(());
    }
    let first = provisioner.first_master();
    let work = |_| async {
        provisioner
            .upload(first, COREFILE, "644", include_str!("Corefile"))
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
