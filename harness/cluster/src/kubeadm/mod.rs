//! All that depends on kubeadm.
//!
//! [`settings`] reads the user's configuration, and [`rehearsal`] lets kubeadm check it on this host.
//! [`config`] writes the files for each machine. The other modules run kubeadm's commands there.

pub(crate) mod config;
pub(crate) mod dns;
mod documents;
pub(crate) mod etcd;
pub(crate) mod init;
pub(crate) mod join;
mod rehearsal;
pub(crate) mod settings;
pub(crate) mod shortcuts;

pub use rehearsal::rehearse;
