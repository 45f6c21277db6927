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
    strategy:
      fail-fast: false
      matrix:
        # Each part runs a share of the scenarios. Add numbers to finish sooner.
        part: [1, 2]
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
      - run: quorate run failover/scenarios/*.yaml --partition "$PART"
        env:
          PART: ${{ matrix.part }}/${{ strategy.job-total }}
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: part-${{ matrix.part }}
          overwrite: true
          path: |
            quorate-state
            !quorate-state/runs/*/credentials
            !quorate-state/runs/*/ssh

  # Merges the parts into one summary, and into report.html in the artifact `reports`.
  report:
    needs: containers
    if: always() && needs.containers.result != 'skipped'
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - name: Install Quorate
        run: |
          curl --fail --location "${QUORATE_RELEASE:?set it in this workflow}/quorate-x86_64-unknown-linux-gnu.tar.gz" |
            sudo tar --extract --gzip --directory /usr/local/bin quorate
      - uses: actions/download-artifact@v8
        with:
          pattern: part-*
          path: reports
      - run: quorate report --batch reports --out reports --format markdown >> "$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@v7
        with:
          name: reports
          path: reports
          overwrite: true
      # With this step, a branch protection rule needs only this job, however many parts there are.
      - name: Fail unless all parts have passed
        if: needs.containers.result != 'success'
        run: exit 1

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
