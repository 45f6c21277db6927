# Runs all scenarios every night on a self-hosted Linux runner with `quorate`, Vagrant, Rust, cargo-nextest, and whatever
# `quorate doctor` asks for.
#
# A scenario gets root access to its host. Do not add `pull_request` to the triggers, and do not attach a self-hosted runner to a
# public repository: a pull request from a fork could run code there.
name: failover nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: failover-nightly
jobs:
  failover:
    if: ${{ !github.event.repository.fork }}
    # To use two hosts, write `part: [1, 2]` and `parts: [2]`.
    strategy:
      fail-fast: false
      matrix:
        part: [1]
        parts: [1]
    runs-on: [self-hosted, linux, x64]
    timeout-minutes: 360
    defaults:
      run:
        working-directory: failover
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Check the host
        run: quorate doctor scenarios/kill-one-master.yaml
      - name: Remove what earlier nights left behind
        run: quorate clean
      - name: Run the scenarios
        run: cargo nextest run --profile nightly --partition hash:${{ matrix.part }}/${{ matrix.parts }}
        env:
          QUORATE_SUMMARIES: target/summaries
      - name: Show the summaries
        if: always()
        run: cat target/summaries/*.md >> "$GITHUB_STEP_SUMMARY" || echo "no scenario ran"
      - name: Delete old runs
        if: always()
        run: quorate clean --older-than 30d --keep-size 10GiB
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: failover-${{ matrix.part }}
          path: |
            failover/target/nextest/nightly/junit.xml
            failover/target/summaries
          retention-days: 30
