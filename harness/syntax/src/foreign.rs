//! Recognizes the files of other installers of Kubernetes, so that each gets one helpful error.
//!
//! This reads lines, because inventories and templates are not YAML.

use std::sync::Arc;

use quorate_model::source::Source;

use crate::{Node, Problems, yaml};

/// An installer whose files Quorate cannot read.
struct Installer {
    name: &'static str,
    /// How the lines begin that only its files have. `a: b` is an indented `b` below `a:`.
    signs: &'static [&'static str],
    fix: &'static str,
}

const KIND: &str = "apiVersion: kind.x-k8s.io";

#[rustfmt::skip]
const INSTALLERS: [Installer; 6] = [
    Installer {
        name: "Vagrant",
        signs: &["Vagrant.configure"],
        fix: "start its machines with `vagrant up`, and run `quorate attach` in that folder",
    },
    Installer {
        name: "kind",
        signs: &[KIND],
        fix: "let Quorate build such a cluster: `topology: stacked-3` has three masters, and `stacked-3-workers` adds two workers",
    },
    Installer {
        name: "kubespray",
        signs: &[
            "kube_", "kubelet_", "kubeadm_", "etcd_", "calico_", "cilium_", "containerd_", "container_manager:",
            "loadbalancer_apiserver", "bin_dir:", "helm_enabled:", "[kube_", "[kube-", "all: kube_", "all: kube-",
        ],
        fix: "copy the settings to test from `/etc/kubernetes/kubeadm-config.yaml` on a master into \
              `kubernetes.kubeadm`. Or test the cluster itself with `quorate attach`",
    },
    Installer {
        name: "Ansible",
        signs: &["[master", "[control", "[worker", "[server", "all: hosts:", "all: children:"],
        fix: "build the cluster with your playbook, and run `quorate attach --ssh` with its machines",
    },
    Installer {
        name: "RKE2 or k3s",
        signs: &[
            "tls-san:", "write-kubeconfig", "cluster-init:", "cluster-cidr:", "cni:", "token:", "token-file:",
            "agent-token:", "server: https:", "node-name:", "node-label:", "node-taint:", "disable:", "etcd-arg:",
            "etcd-snapshot-", "etcd-expose-metrics:", "kubelet-arg:", "kube-apiserver-arg:",
            "kube-controller-manager-arg:", "kube-scheduler-arg:", "kube-proxy-arg:", "rke2_", "k3s_",
        ],
        fix: "test the cluster itself with `quorate attach`. Or copy its flags into a topology, as in \
              `kubernetes: { kubeadm: { apiServer: { extraArgs: { NAME: VALUE } } } }`",
    },
    Installer {
        name: "Talos",
        signs: &[
            "machine:", "talosVersion:", "cluster: controlPlane:", "cluster: apiServer:", "cluster: controllerManager:",
            "cluster: scheduler:", "cluster: etcd:", "cluster: network:", "cluster: proxy:", "cluster: allowScheduling",
        ],
        fix: "Quorate cannot build or attach to Talos. To test your flags with kubeadm, copy them into a topology, \
              as in `kubernetes: { kubeadm: { apiServer: { extraArgs: { NAME: VALUE } } } }`",
    },
];

/// How the lines begin that show a file of Quorate or kubeadm, whatever mistakes it has.
const OWN_SIGNS: [&str; 9] = [
    "name:",
    "steps:",
    "topology:",
    "extends:",
    "machines:",
    "machine: role:",
    "may-be-broken:",
    "apiVersion: kube",
    "kind: ClusterConfiguration",
];

/// Parses a scenario, a topology or a cluster file.
pub fn parse(source: &Arc<Source>, problems: &mut Problems) -> Option<Node> {
    refuse(source, problems)?;
    yaml::parse(source, problems)
}

/// Reports a file of another installer.
pub fn refuse(source: &Arc<Source>, problems: &mut Problems) -> Option<()> {
    // The files of kind have a `name` too.
    if find(&source.text, &OWN_SIGNS).is_some() && find(&source.text, &[KIND]).is_none() {
        return Some(());
    }
    let found = INSTALLERS
        .iter()
        .filter_map(|it| Some((find(&source.text, it.signs)?, it)));
    // An inventory of kubespray is one of Ansible too.
    let Some((line, installer)) = found.min_by_key(|(line, it)| (it.name == "Ansible", *line))
    else {
        return Some(());
    };
    // These files have tokens and private keys.
    let place = Arc::clone(source).into_secret().line(line);
    let problem = format!(
        "this is a file for {}, which Quorate cannot read",
        installer.name
    );
    problems.error(&place, problem).fix(installer.fix);
    None
}

/// The first line with one of the signs, counted from 0.
fn find(text: &str, signs: &[&str]) -> Option<usize> {
    let mut parent = "";
    text.lines().position(|line| {
        let content = line.trim();
        if content.is_empty() || content.starts_with('#') {
            return false;
        }
        if !line.starts_with(' ') {
            parent = content;
            return signs.iter().any(|sign| line.starts_with(sign));
        }
        let mut below = signs
            .iter()
            .filter_map(|it| it.strip_prefix(parent)?.strip_prefix(' '));
        below.any(|sign| content.starts_with(sign))
    })
}
