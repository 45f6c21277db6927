# Runs the suite on VirtualBox every night, without root. The runner needs Rust and the preparation described in
# docs/how-to/run-every-night.md. Set the repository variable QUORATE_NIGHTLY to `true` to enable the job.
#
# Attach a self-hosted runner only to a private repository or mirror: see docs/how-to/test-in-a-pipeline.md.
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
      QUORATE_KUBERNETES_VERSION: "1.37.2"
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: cargo build --release --locked --package quorate-cli
      - run: target/release/quorate clean
      # The full reports stay on the runner, where `quorate runs` lists them.
      - run: target/release/quorate run --suite --summary "$GITHUB_STEP_SUMMARY"
