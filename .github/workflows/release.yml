# Builds and publishes a release for each tag vVERSION. A manual run builds the same files, keeps
# them as artifacts of the run, and publishes nothing. The logic is in utils/release.
# This file has not run on GitHub yet: .github/RELEASING.md lists what has been tested.
name: Release

on:
  push:
    tags: ["v[0-9]*"]
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: release-${{ github.ref }}

env:
  IMAGE: ghcr.io/${{ github.repository }}

jobs:
  source:
    name: Tarball and Helm chart
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container:
      image: debian:12
    steps:
      - name: Prepare the container
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git
          git config --global --add safe.directory "$GITHUB_WORKSPACE"

      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The version of the packages depends on the tags.
          persist-credentials: false

      - name: Check the tag
        if: github.event_name == 'push'
        run: utils/release check "$GITHUB_REF_NAME"

      - uses: azure/setup-helm@v4

      - run: utils/release tarball
      - run: utils/release chart

      - uses: actions/upload-artifact@v4
        with:
          name: assets-source
          path: build/release/assets
          if-no-files-found: error
          overwrite: true

  binaries:
    name: Packages and image for ${{ matrix.architecture }}
    needs: source
    strategy:
      matrix:
        # Both builds are native, because configure has to run a program to enable fast Lua strings.
        include:
          - architecture: amd64
            runner: ubuntu-24.04
          - architecture: arm64
            runner: ubuntu-24.04-arm
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    container:
      # The packages depend on the libraries of the oldest supported Debian release.
      image: debian:12
      # buildah creates mounts. --init reaps the servers of the tests.
      options: --init --privileged
    steps:
      - name: Prepare the container
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git
          git config --global --add safe.directory "$GITHUB_WORKSPACE"

      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false

      - run: utils/release packages
      - run: utils/release test
      - run: utils/release image

      - uses: actions/upload-artifact@v4
        with:
          name: assets-${{ matrix.architecture }}
          path: build/release/assets
          if-no-files-found: error
          overwrite: true

  publish:
    name: Checksums and publication
    needs: binaries
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container:
      image: debian:12
      options: --privileged
    permissions:
      contents: write
      packages: write
    steps:
      - name: Prepare the container
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git
          git config --global --add safe.directory "$GITHUB_WORKSPACE"

      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false

      - uses: azure/setup-helm@v4

      - uses: actions/download-artifact@v4
        with:
          pattern: assets-*
          merge-multiple: true
          path: build/release/assets

      - run: utils/release checksums

      - name: Publish
        if: github.event_name == 'push'
        run: utils/release publish "$GITHUB_REF_NAME"
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
          REGISTRY_USER: ${{ github.actor }}
          REGISTRY_PASSWORD: ${{ github.token }}
