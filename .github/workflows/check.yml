# Lints and tests Quorate's own code.
name: check

on:
  push:
  pull_request:

permissions:
  contents: read

concurrency:
  group: check-${{ github.ref }}
  cancel-in-progress: true

jobs:
  # Gives quick feedback: lints, `cargo deny` and all tests that need no cluster.
  fast:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # ci/offline needs a user namespace.
      - run: sudo sysctl --write kernel.apparmor_restrict_unprivileged_userns=0
      - run: sudo bash harness/providers/src/machine/setup/setup.sh install iputils-ping nftables shellcheck
      - uses: mamba-org/setup-micromamba@v3
      - run: ci/check

  clusters:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # ci/offline needs a user namespace.
      - run: sudo sysctl --write kernel.apparmor_restrict_unprivileged_userns=0
      - uses: mamba-org/setup-micromamba@v3
      - run: .ci/run
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: tests
          path: |
            target/nextest/*/junit.xml
            target/nextest/timings
          retention-days: 30

  # macOS cannot build clusters, so this job covers only the commands that need none.
  macos:
    runs-on: macos-15
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: 'cargo test --locked --package quorate-cli --test command -- check:: compare:: proxy::'
      - run: target/debug/quorate validate scenarios/*.yaml
      - run: target/debug/quorate plan kill-master2
      - run: target/debug/quorate doctor 2>&1 | grep 'only on Linux'
