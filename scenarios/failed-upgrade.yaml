# yaml-language-server: $schema=schema/scenario.json
name: failed-upgrade
description: |
  Makes the upgrade of master1 fail by corrupting the new API server image. After five minutes, kubeadm must roll back
  to the old API server. The scenario then repairs the image and completes the upgrade.

  A failure means that a failed upgrade leaves a master unusable, or that the upgrade cannot be resumed.
topology: stacked-3
always:
  - api: { outage-below: 3m }                    # open connections hang while their master's etcd is down
  - api: { connection: new, outage-below: 90s }  # a third fail while each master's etcd restarts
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
  # kubeadm refuses to continue until master1 is Ready again.
  - expect: { nodes: ready, within: 3m }
  # Wait until the kubelet handles pods again. That can take a minute, and kubeadm gives its test pod only 15 s.
  - delete-pod: { pods: name=sh-cgi, on: master1 }
  - upgrade: masters
  - expect: { nodes: ready, within: 3m }
  - expect: { etcd: healthy, members: 3, within: 1m }
