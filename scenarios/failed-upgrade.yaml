# yaml-language-server: $schema=schema/scenario.json
name: failed-upgrade
description: |
  The upgrade of the first master fails, because the image of the new API server is damaged there. After five minutes, kubeadm must
  bring the old API server back. Then the image is repaired, and the upgrade goes on.

  A failure means that a failed upgrade costs you a master, or that it cannot be continued.
topology: stacked-3
always:
  - api: { outage-below: 3m }                    # open connections hang while their master has no etcd
  - api: { connection: new, outage-below: 20s }
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - run:
      on: master1
      within: 1m
      command: |
        # damage the image of the new API server
        images() { ctr --namespace k8s.io images "$@"; }
        new=$(images list --quiet | grep /kube-apiserver: | sort --version-sort | tail -n 1)
        images tag "$new" "$new-intact"
        images tag --force "$(images list --quiet | grep /pause: | tail -n 1)" "$new"
  - upgrade: { on: master1, fails-with: kubeadm has tried to recover everything }
  - expect: { api: { is: reachable, on: masters }, within: 2m }
  - expect: { etcd: healthy, members: 3, within: 1m }
  - run:
      on: master1
      within: 1m
      command: |
        # repair the image
        intact=$(ctr --namespace k8s.io images list --quiet | grep -- -intact)
        ctr --namespace k8s.io images tag --force "$intact" "${intact%-intact}"
  # kubeadm refuses to go on until master1 is Ready again.
  - expect: { nodes: ready, within: 3m }
  # Even then, its kubelet may take a minute to notice new pods, and kubeadm gives a test pod only 15 s. This step waits for kubelet.
  - delete-pod: { pods: name=sh-cgi, on: master1 }
  - upgrade: masters
  - expect: { nodes: ready, within: 3m }
  - expect: { etcd: healthy, members: 3, within: 1m }
