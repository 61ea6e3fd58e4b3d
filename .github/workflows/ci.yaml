# Tests each change. For a tag such as v0.6.0, it also builds the packages, and keeps them as artifacts of the run.
# It publishes nothing, and needs no secrets.
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

defaults:
  run:
    shell: bash

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Install the Rust of rust-toolchain.toml
        run: rustup toolchain install
      - uses: actions/setup-python@v7
        with: {python-version: "3.15"}
      - uses: actions/setup-go@v7
        with: {go-version: "1.27", cache: false}
      - uses: actions/setup-java@v6
        with: {distribution: temurin, java-version: "25"}
      - uses: actions/setup-node@v7
        with: {node-version: "26"}
      - name: Run the checks as root, which network namespaces need
        run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" bash .ci/run

  packages:
    if: github.ref_type == 'tag'
    needs: test
    strategy:
      matrix:
        include:
          - {architecture: amd64, runner: ubuntu-24.04}
          - {architecture: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    # The image that replaces Kafka's takes its programs from the distribution that builds it.
    container: rust:1.100-bookworm
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Compare the tag with the version
        id: version
        run: |
          if ! grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml; then
            echo "::error::the tag $GITHUB_REF_NAME is not the version in Cargo.toml"
            exit 1
          fi
      - name: Install the Rust of rust-toolchain.toml
        run: rustup toolchain install
      - name: Build the packages
        run: |
          # The build reads the commit, and the checkout belongs to a user outside of the container.
          git config --global --add safe.directory "$PWD"
          packaging/build --kafka-image
      - name: Check them with the binary of this architecture
        run: LAMINARMQ_BIN="target/$(uname -m)-unknown-linux-gnu/dist/laminarmq" packaging/check
      - uses: actions/upload-artifact@v7
        with:
          name: laminarmq-${{ matrix.architecture }}
          path: target/packages
          if-no-files-found: error

  chart:
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: helm package packaging/helm/laminarmq
      - uses: actions/upload-artifact@v7
        with:
          name: laminarmq-chart
          path: laminarmq-*.tgz
          if-no-files-found: error
