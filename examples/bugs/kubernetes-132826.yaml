# bug: [kubernetes#132826](https://github.com/kubernetes/kubernetes/issues/132826): a pod with `restartPolicy: Never` never starts if its sidecar crashes before passing its startup probe
# affected: kubernetes.version=1.34.0
# fixed: kubernetes.version=1.34.3
# reason: Pending
# failure: .failure.step == 7
name: kubernetes-132826
description: A sidecar crashes during startup. Once the sidecar is healthy, the main container must start.
topology: { extends: single, kubernetes: { version: 1.34.3 } }
steps:
  # Not declared as a `workload`, because Quorate would wait for the pod to become ready.
  - run: { command: kubectl create --filename kubernetes/sidecar.yaml }
  - expect: { object: pod/job, has: "jsonpath={.status.initContainerStatuses[0].state.running}", within: 1m }
  - kill-process: { name: busybox-sidecar, on: master1 }
  - expect: { object: pod/job, has: "jsonpath={.status.initContainerStatuses[0].restartCount}=1", within: 1m }
  # The probe must run while the sidecar is down. A second crash lengthens the restart backoff.
  - kill-process: { name: busybox-sidecar, on: master1 }
  - expect: { object: pod/job, has: "jsonpath={.status.initContainerStatuses[0].restartCount}=2", within: 2m }
  - run: { command: kubectl exec job --container sidecar -- sh -c 'echo > /state/started' }
  - expect: { object: pod/job, has: "jsonpath={.status.phase}=Running", within: 1m }
finally:
  - run: { command: kubectl delete pod job --ignore-not-found, within: 1m }
