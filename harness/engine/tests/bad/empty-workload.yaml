extends: stacked-3
workload: workloads/nothing
