# Runs .ci/run for each change, and the full test matrix every night.
# This file has been checked with actionlint, but it has not run on GitHub yet.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      # The tests depend on Debian 12's versions of Redis, clang-format and the linters.
      image: debian:12
      # Some tests create network namespaces and mounts. --init reaps orphaned servers.
      options: --init --privileged --shm-size=1g
    env:
      FULL: ${{ github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' }}
    steps:
      - name: Prepare the container
        run: |
          apt-get update
          apt-get install -y --no-install-recommends bzip2 ca-certificates git procps python3
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          # The sanitizers of Debian 12 do not support more address randomization than this.
          sysctl vm.mmap_rnd_bits=28

      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The upgrade tests build the released commits.
          persist-credentials: false

      - uses: actions/setup-node@v4
        with:
          node-version: 26

      - name: Install micromamba for the comparisons with newer Redis and Valkey
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none

      - name: Test the change
        if: env.FULL != 'true'
        timeout-minutes: 60
        run: .ci/run

      - name: Run the full test matrix
        if: env.FULL == 'true'
        timeout-minutes: 340
        run: utils/test all

      - name: Upload the test logs
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: test-logs
          path: build/logs
