# bug: [kubernetes#134773](https://github.com/kubernetes/kubernetes/issues/134773): an upgrade of the control plane from 1.33 to 1.34 replaces the pods of all StatefulSets
# affected: kubernetes.version=1.34.0
# fixed: kubernetes.version=1.34.3
# reason: db has 2 revisions
name: kubernetes-134773
description: Upgrades the control plane from 1.33. The StatefulSet's pod must not be replaced.
topology: { extends: single, kubernetes: { version: 1.34.3 } }
workload: kubernetes/database.yaml
steps:
  # A replacement pod would have the same name, but not this label.
  - run: { on: master1, command: kubectl label pod db-0 created=before-upgrade }
  - upgrade: master1
  - expect: { controllers: working, within: 3m }
  # Scaling up proves that the new controller has reconciled the StatefulSet.
  - run: { on: master1, command: kubectl scale statefulset db --replicas 2 }
  - expect: { statefulset: db, pods: 2, within: 3m }
  - hold:
      for: 5s
      on: master1
      command: |
        # the StatefulSet still has one revision
        revisions=$(kubectl get controllerrevisions --selector app=db --output name) || exit 2
        echo "db has $(wc --lines <<< "$revisions") revisions"
        [ "$(wc --lines <<< "$revisions")" = 1 ]
  - hold: { object: pod/db-0, has: "jsonpath={.metadata.labels.created}=before-upgrade", for: 10s }
