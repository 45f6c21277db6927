# yaml-language-server: $schema=schema/scenario.json
name: restored-snapshot
description: |
  Restores etcd from a snapshot on all masters while clients read and write. Afterwards, API writes from before the
  snapshot must exist, later writes must be gone, and no pod may be running that the restored cluster does not list.

  A failure means that the procedure loses data, or leaves behind writes or pods from after the snapshot. Out-of-order
  writes mean that etcd is reusing revision numbers, which makes clients that watch the API miss changes.

  Copy this scenario to test your own procedure. The masters need etcdctl, and also etcdutl with etcd 3.6 or later.
topology: stacked-3
# This write rate lets Quorate detect whether etcd reuses revision numbers after the restore.
load: { writes: 50 }
always:
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - run:
      within: 2m
      snapshot: saved
      command: |
        # save a snapshot of etcd, and copy it to all masters
        on() { ssh -F "$SSH_CONFIG" "$1" sudo "${@:2}"; }
        first=${MASTERS%% *}
        pki=/etc/kubernetes/pki/etcd
        # The backslash makes ~root expand on the machine instead of on the host.
        on "$first" etcdctl --cacert $pki/ca.crt --cert $pki/server.crt --key $pki/server.key snapshot save \~root/saved.db
        for master in $MASTERS; do
          on "$first" cat \~root/saved.db | on "$master" tee \~root/snapshot.db > /dev/null
        done
  - run:
      on: one-master
      within: 3m
      command: |
        # replace pods that are in the snapshot
        kubectl --namespace kube-system rollout restart daemonset kube-proxy
        kubectl --namespace kube-system rollout status daemonset kube-proxy
  - hold: 20s
  - run:
      on: masters
      within: 1m
      command: |
        # stop the control plane
        mkdir -p ~root/manifests
        mv /etc/kubernetes/manifests/*.yaml ~root/manifests/
  - run:
      on: masters
      within: 3m
      snapshot: restored
      command: |
        # restore the snapshot
        until running=$(crictl ps --quiet --name '^(etcd|kube-apiserver)$') && [ -z "$running" ]; do sleep 1; done
        members=''
        for master in $MASTERS; do
          address=IP_${master^^}
          address=${address//-/_}
          members+=,$master=https://${!address}:2380
        done
        option() { sed -n "s/^ *- --$1=//p" ~root/manifests/etcd.yaml; }
        # Since etcd 3.6, only etcdutl can restore snapshots.
        tool=$(command -v etcdutl || command -v etcdctl)
        ETCDCTL_API=3 "$tool" snapshot restore ~root/snapshot.db --data-dir /var/lib/etcd-restored \
          --name "$(option name)" --initial-advertise-peer-urls "$(option initial-advertise-peer-urls)" \
          --initial-cluster "${members#,}" --bump-revision 1000000000 --mark-compacted
        mv /var/lib/etcd/member "/var/lib/etcd-until-$(date +%s)"
        mv /var/lib/etcd-restored/member /var/lib/etcd/
        rmdir /var/lib/etcd-restored
  - run:
      on: masters
      within: 1m
      command: |
        # start the control plane
        mv ~root/manifests/*.yaml /etc/kubernetes/manifests/
  - expect: { api: { is: reachable, on: masters }, within: 5m }
  - expect: { writes: acknowledged, within: 1m }
  - expect: { writes: present, within: 1m }
  # Until it restarts, a kubelet may run pods that the restored cluster does not list. Restart it only after the API is
  # back, because it could otherwise take minutes to start etcd.
  - run: { command: systemctl restart kubelet, on: nodes, within: 1m }
  - run:
      on: masters
      within: 3m
      command: |
        # wait until each master runs only the pods that the API lists
        here=spec.nodeName=$(hostname --short),status.phase=Running
        wanted() { kubectl get pods --all-namespaces --no-headers --field-selector "$here" | awk '{ print $1, $2 }'; }
        # Search for the state, because the age in the second column has a variable number of words.
        running() { crictl pods | awk '{ for (i = 3; i < NF - 1; i++) if ($i == "Ready") print $(i + 2), $(i + 1) }'; }
        until diff <(wanted | sort) <(running | sort); do sleep 2; done
  - expect: { nodes: ready, within: 3m }
  - expect: { etcd: healthy, members: 3, within: 1m }
  - expect: { controllers: working, within: 1m }
