#!/usr/bin/env bash
# upgrade Kubernetes
#
# Follows the documentation of kubeadm, with the programs and images that `stage.sh` has brought to this machine. There is no registry,
# so kubeadm cannot pull images. The DNS stays as it is. The argument says how often to try kubeadm.
set -euo pipefail
attempts=$1
etcd=$(cat /var/lib/quorate/next/etcd-version)
programs=/var/lib/quorate/next/files/usr/bin
version=$("$programs/kubeadm" version --output short)
options=('--ignore-preflight-errors=ImagePull,SystemVerification,CoreDNSMigration,CoreDNSUnsupportedPlugins')
node=$(hostname --short)

# Asks the API with the rights of this node. Requests can fail just after another master was upgraded.
ask() {
  for _ in $(seq 30); do
    kubectl --kubeconfig /etc/kubernetes/kubelet.conf "$@" && return
    sleep 1
  done
  return 1
}

# Only some releases of kubeadm know this phase.
skip_dns() {
  if [[ $(kubeadm upgrade "$1" --help) == *' /coredns '* ]]; then options+=(--skip-phases=addon/coredns); fi
}

# kubeadm gives up after a single failed request or a slow answer. Its documentation says to run it again then.
# After a rollback, a second attempt would hide the failure, or replace its cause with a complaint about the state of the master.
kubeadm_upgrade() {
  local log=/var/lib/quorate/next/kubeadm.log
  until kubeadm upgrade "$@" "${options[@]}" 2>&1 | tee "$log"; do
    if ((--attempts == 0)) || grep -qE 'tried to recover everything|rolled the state back' "$log"; then return 1; fi
    echo 'kubeadm failed: running it again'
    sleep 5
  done
}

# kubeadm takes the version of etcd from the configuration of the cluster, where Quorate has pinned it.
choose_etcd() {
  local changed patch
  changed=$(sed "/^etcd:/,/^[a-z]/ s/imageTag: .*/imageTag: $etcd/" <<< "$configuration")
  patch=$(jq --null-input --arg text "$changed" '{ data: { ClusterConfiguration: $text } }')
  ask --kubeconfig /etc/kubernetes/admin.conf --namespace kube-system patch configmap kubeadm-config --patch "$patch"
}

# kubeadm skips some parts with only a warning: require NAME VERSION COMMAND...
require() {
  local answer
  answer=$("${@:3}")
  if [[ $answer != *"\"$2\""* ]]; then
    echo "$1 does not run $2 after the upgrade" >&2
    exit 1
  fi
  echo "$1 runs $2"
}

# Whether the static pods that run are those that kubelet wants. It may compute other hashes than the old one, and then replaces them.
has_current_static_pods() {
  local admin=(ask --kubeconfig /etc/kubernetes/admin.conf) wanted running
  local hashes='map(.metadata.annotations["kubernetes.io/config.hash"] // empty) | sort | join(" ")'
  wanted=$("${admin[@]}" get --raw "/api/v1/nodes/$node/proxy/pods" | jq --raw-output ".items // [] | $hashes")
  running=$("${admin[@]}" get pods --all-namespaces --field-selector "spec.nodeName=$node,status.phase=Running" --output json |
    jq --raw-output ".items | $hashes")
  [[ -n $wanted && $wanted == "$running" ]]
}

echo "upgrading $node to $version"
configuration=$(ask --namespace kube-system get configmap kubeadm-config --output 'jsonpath={.data.ClusterConfiguration}')
install -m 755 "$programs/kubeadm" /usr/bin/
if grep -q "^kubernetesVersion: $version\$" <<< "$configuration"; then
  skip_dns node
  kubeadm_upgrade node
elif [[ -e /etc/kubernetes/manifests/kube-apiserver.yaml ]]; then
  choose_etcd
  skip_dns apply
  kubeadm_upgrade apply "$version" --yes --allow-release-candidate-upgrades
else
  echo 'upgrade the masters first: a kubelet must not be newer than the API server' >&2
  exit 1
fi

get=(curl --silent --show-error --insecure --fail --max-time 10 --retry 30 --retry-delay 1 --retry-all-errors)
if [[ -e /etc/kubernetes/manifests/etcd.yaml ]]; then require etcd "$etcd" "${get[@]}" http://127.0.0.1:2381/metrics; fi
if [[ -e /etc/kubernetes/manifests/kube-apiserver.yaml ]]; then require 'the API server' "$version" "${get[@]}" https://127.0.0.1:6443/version; fi

echo 'restarting kubelet'
install -m 755 "$programs"/{kubelet,kubectl} /usr/bin/
if [[ -e $programs/etcdctl ]]; then install -m 755 "$programs"/etcd[cu]tl /usr/bin/; fi
# As a package manager does, so that a power cut leaves no empty programs.
sync /usr/bin/{kubeadm,kubelet,kubectl}
systemctl restart kubelet
# The status of a node stays as it was until its kubelet reports again.
status='jsonpath={.status.nodeInfo.kubeletVersion} {.status.conditions[?(@.type=="Ready")].status}'
until [[ $(ask get node "$node" --output "$status") == "$version True" ]]; do sleep 1; done
if [[ -e /etc/kubernetes/manifests/kube-apiserver.yaml ]]; then
  until has_current_static_pods; do sleep 1; done
  "${get[@]}" --output /dev/null https://127.0.0.1:6443/readyz
fi
echo "$node runs $version"
