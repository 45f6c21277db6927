//! Forms a cluster out of running machines. [`Provisioner::run`] is the list of steps. Each has a
//! module with its scripts and templates, and can be repeated.

mod balancer;
mod calico;
use crate::kubeadm::{dns, etcd};
mod etcd_disk;
use crate::kubeadm::{init, join, validate};
mod firewall;
mod labels;
mod network;
mod node;
use crate::kubeadm::shortcuts;
mod software;

use futures::future::{try_join, try_join3};

use crate::provisioner::{Provisioner, Result};

impl Provisioner {
    /// Forms the cluster.
    pub async fn run(&self) -> Result {
        software::install(self).await?;
        firewall::enable(self).await?;
        let (driver, ..) = try_join3(
            node::prepare(self),
            balancer::start(self),
            etcd_disk::create(self),
        )
        .await?;
        validate::validate(self, &driver).await?;
        etcd::start(self, &driver).await?;
        balancer::hold_address(self).await?;
        let ca_hash = init::init(self, &driver).await?;
        shortcuts::take(self).await;
        let join = async {
            join::join(self, &ca_hash).await?;
            try_join(balancer::extend(self), dns::start(self)).await
        };
        try_join(network::connect(self), join).await?;
        labels::apply(self).await?;
        balancer::hand_over(self).await?;
        balancer::try_scripts(self).await?;
        balancer::verify_backends(self).await?;
        software::stage(self).await
    }
}
