//! Configures and runs kubeadm.
//!
//! [`patch`] reads the user's settings, [`config`] merges them into the configuration that Quorate
//! generates for each machine, and [`validate`] has kubeadm check the result. The other modules run
//! kubeadm's commands on the machines.

pub(crate) mod cluster_info;
pub(crate) mod config;
pub(crate) mod dns;
mod documents;
pub(crate) mod etcd;
pub(crate) mod init;
pub(crate) mod join;
pub(crate) mod patch;
pub(crate) mod validate;
