self-hosted-runner:
  labels: [quorate-1]
