#!/usr/bin/env bash
# upgrade Kubernetes
#
# Upgrades this node as described in the kubeadm documentation, using the binaries and images that
# `stage.sh` has staged. No registry is available, so kubeadm cannot pull images, and CoreDNS is not
# upgraded. The only argument is the maximum number of kubeadm attempts.
set -euo pipefail
attempts=$1
etcd=$(cat /var/lib/quorate/next/etcd-version)
binaries=/var/lib/quorate/next/files/usr/bin
version=$("$binaries/kubeadm" version --output short)
options=('--ignore-preflight-errors=ImagePull,SystemVerification,CoreDNSMigration,CoreDNSUnsupportedPlugins')
node=$(hostname --short)

# Runs kubectl with the node's credentials. Requests can fail right after another master was
# upgraded, so they are retried.
node_kubectl() {
  for _ in $(seq 30); do
    kubectl --kubeconfig /etc/kubernetes/kubelet.conf "$@" && return
    sleep 1
  done
  return 1
}

# Skips the CoreDNS phase, in the kubeadm releases that have one.
skip_dns() {
  if [[ $(kubeadm upgrade "$1" --help) == *' /coredns '* ]]; then options+=(--skip-phases=addon/coredns); fi
}

# kubeadm gives up after one failed or slow request, and its documentation recommends a retry. Do
# not retry after a rollback: a second attempt would hide the failure, or report an unrelated error
# about the state of the master.
kubeadm_upgrade() {
  local log=/var/lib/quorate/next/kubeadm.log
  until kubeadm upgrade "$@" "${options[@]}" 2>&1 | tee "$log"; do
    if ((--attempts == 0)) || grep -qE 'tried to recover everything|rolled the state back' "$log"; then return 1; fi
    echo 'kubeadm failed: running it again'
    sleep 5
  done
}

# kubeadm reads the etcd version from the ClusterConfiguration, where Quorate has pinned it.
set_etcd_version() {
  local changed patch
  changed=$(sed "/^etcd:/,/^[a-z]/ s/imageTag: .*/imageTag: $etcd/" <<< "$configuration")
  patch=$(jq --null-input --arg text "$changed" '{ data: { ClusterConfiguration: $text } }')
  node_kubectl --kubeconfig /etc/kubernetes/admin.conf --namespace kube-system patch configmap kubeadm-config --patch "$patch"
}

# Usage: require NAME VERSION COMMAND... Fails unless the output of COMMAND contains VERSION,
# because kubeadm skips some components with only a warning.
require() {
  local answer
  answer=$("${@:3}")
  if [[ $answer != *"\"$2\""* ]]; then
    echo "$1 does not run $2 after the upgrade" >&2
    exit 1
  fi
  echo "$1 runs $2"
}

# Succeeds if the running static pods are the ones that the kubelet wants. A new kubelet may compute
# different pod hashes and replace them.
has_current_static_pods() {
  local admin=(node_kubectl --kubeconfig /etc/kubernetes/admin.conf) wanted running
  local hashes='map(.metadata.annotations["kubernetes.io/config.hash"] // empty) | sort | join(" ")'
  wanted=$("${admin[@]}" get --raw "/api/v1/nodes/$node/proxy/pods" | jq --raw-output ".items // [] | $hashes")
  running=$("${admin[@]}" get pods --all-namespaces --field-selector "spec.nodeName=$node,status.phase=Running" --output json |
    jq --raw-output ".items | $hashes")
  [[ -n $wanted && $wanted == "$running" ]]
}

echo "upgrading $node to $version"
configuration=$(node_kubectl --namespace kube-system get configmap kubeadm-config --output 'jsonpath={.data.ClusterConfiguration}')
install -m 755 "$binaries/kubeadm" /usr/bin/
if grep -q "^kubernetesVersion: $version\$" <<< "$configuration"; then
  skip_dns node
  kubeadm_upgrade node
elif [[ -e /etc/kubernetes/manifests/kube-apiserver.yaml ]]; then
  set_etcd_version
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
install -m 755 "$binaries"/{kubelet,kubectl} /usr/bin/
if [[ -e $binaries/etcdctl ]]; then install -m 755 "$binaries"/etcd[cu]tl /usr/bin/; fi
# Flush to disk like a package manager, so that a power cut cannot leave empty binaries.
sync /usr/bin/{kubeadm,kubelet,kubectl}
systemctl restart kubelet
# The node status is stale until the new kubelet reports.
status='jsonpath={.status.nodeInfo.kubeletVersion} {.status.conditions[?(@.type=="Ready")].status}'
until [[ $(node_kubectl get node "$node" --output "$status") == "$version True" ]]; do sleep 1; done
if [[ -e /etc/kubernetes/manifests/kube-apiserver.yaml ]]; then
  until has_current_static_pods; do sleep 1; done
  "${get[@]}" --output /dev/null https://127.0.0.1:6443/readyz
fi
echo "$node runs $version"
