# Runs the scenario suite on VirtualBox every night, without root. To enable the job, set the
# repository variable QUORATE_NIGHTLY to `true`. The runner needs Rust and the setup described in
# docs/guides/ci.md.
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
      QUORATE_KUBERNETES_VERSION: "1.37.2"
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: cargo build --release --locked --package quorate-cli
      - run: target/release/quorate clean
      # Full reports stay on the runner. List them with `quorate runs`.
      - run: target/release/quorate run --suite --summary "$GITHUB_STEP_SUMMARY"
