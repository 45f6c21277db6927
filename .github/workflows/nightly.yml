# Runs the suite and failover.rs on VirtualBox every night, without root, and compares the results
# with the runner's baseline. To enable the job, set the repository variable QUORATE_NIGHTLY to
# `true`. Prepare the runner as described in CONTRIBUTING.md.
#
# Attach self-hosted runners only to a private repository or mirror.
name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  suite:
    if: vars.QUORATE_NIGHTLY == 'true'
    runs-on: [self-hosted, linux, virtualbox]
    timeout-minutes: 480
    env:
      QUORATE_PROVIDER: virtualbox
      QUORATE_STATE: ${{ github.workspace }}/quorate-state
    steps:
      # Keep the state until `quorate clean` has removed the machines of a canceled job.
      - uses: actions/checkout@v6
        with:
          clean: false
          persist-credentials: false
      - run: cargo build --locked --package quorate-cli
      - run: target/debug/quorate clean --all && rm -rf quorate-state
      - run: QUORATE_BASELINES=~/baselines cargo nextest run --locked --workspace --profile nightly
      - if: always()
        run: target/debug/quorate report --batch quorate-state --out quorate-state --format markdown >> "$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: reports
          path: |
            target/nextest/nightly/junit.xml
            quorate-state
            !quorate-state/runs/*/credentials
            !quorate-state/runs/*/ssh
