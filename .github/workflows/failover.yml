# Runs the scenarios on containers for every push and pull request, and on virtual machines every
# night.
#
# A scenario gets root access to its runner. That is safe for pull requests, because GitHub throws
# a hosted runner away after the job. So never give this workflow secrets, a cluster of your own or
# a self-hosted runner, and never use `pull_request_target`.
name: failover

on:
  push:
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  # The folder or address of a release of Quorate, or a checkout to build.
  QUORATE_FROM: "."
  QUORATE_SCENARIOS: kill-master2
  NIGHTLY_SCENARIOS: --suite
  # Options of `quorate run` at night, such as `--baseline baselines`.
  NIGHTLY_OPTIONS: ""

jobs:
  containers:
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: ./
        with:
          from: ${{ env.QUORATE_FROM }}
          scenarios: ${{ env.QUORATE_SCENARIOS }}

  # Three masters need 7 GiB of memory, and the suite 9 GiB. Runners of private repositories may have too little.
  virtual-machines:
    if: github.event_name == 'workflow_dispatch' || (github.event_name == 'schedule' && !github.event.repository.fork)
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: ./
        with:
          from: ${{ env.QUORATE_FROM }}
          scenarios: ${{ env.NIGHTLY_SCENARIOS }}
          options: ${{ env.NIGHTLY_OPTIONS }}
          provider: libvirt
