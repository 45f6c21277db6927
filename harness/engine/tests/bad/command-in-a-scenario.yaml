name: command
topology: stacked-3
workload: { command: ./install.sh }
steps: [{ hold: 1s }]
