extends: stacked-3
workload:
  - { apply: workloads/kinds.yaml, namespace: shop }
  - workloads/chart/Chart.yaml
  - workloads/chart/values.yaml
  - workloads/chart/templates/service.yaml
  - workloads/overlay/kustomization.yaml
  - workloads/kubeadm.yaml
  - http://example.com/shop.yaml
  - { chart: ./workloads/overlay }
  - { chart: ./workloads/chart, values: nowhere.yaml }
  - { helm: shop }
