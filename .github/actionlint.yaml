self-hosted-runner:
  labels: [virtualbox]
