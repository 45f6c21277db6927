extends: stacked-3
kubernetes: { network-plugin: workload }
