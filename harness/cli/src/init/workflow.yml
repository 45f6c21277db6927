# Runs the failover scenarios on containers for every push and pull request, and on VirtualBox every night.
#
# A scenario gets root access to its runner. Give this workflow no secrets, never use `pull_request_target`, and attach
# a self-hosted runner only to a private repository.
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
  # The URL of a Quorate release.
  QUORATE_RELEASE: ""
  # Overrides the version in your topologies.
  QUORATE_KUBERNETES_VERSION: "1.37.2"
  QUORATE_STATE: ${{ github.workspace }}/quorate-state

jobs:
  containers:
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    env:
      QUORATE_PROVIDER: docker
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Install Quorate
        run: |
          curl --fail --location "${QUORATE_RELEASE:?set it in this workflow}/quorate-x86_64-unknown-linux-gnu.tar.gz" |
            sudo tar --extract --gzip --directory /usr/local/bin quorate
          quorate setup --yes
      - run: quorate run failover/scenarios/*.yaml --summary "$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: reports
          path: |
            quorate-state
            !quorate-state/runs/*/credentials
            !quorate-state/runs/*/ssh

  # Needs no root. Prepare the runner as described in failover/README.md, then set the repository variable
  # QUORATE_NIGHTLY to `true`.
  nightly:
    if: vars.QUORATE_NIGHTLY == 'true' && (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch')
    runs-on: [self-hosted, linux, virtualbox]
    timeout-minutes: 480
    env:
      QUORATE_PROVIDER: virtualbox
    steps:
      # Removes the machines of a cancelled job, before the checkout deletes the state that lists them.
      - run: quorate clean
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: quorate run failover/scenarios/*.yaml --summary "$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: reports
          path: |
            quorate-state
            !quorate-state/runs/*/credentials
            !quorate-state/runs/*/ssh
