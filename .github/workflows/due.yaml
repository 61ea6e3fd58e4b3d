# Runs the long checks whose paths have changed since they last passed, oldest first.
# It cannot write to the repository, so it keeps the new ci/passes.txt as an artifact. Commit that, and the next run goes on.
name: Long checks

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}

defaults:
  run:
    shell: bash

jobs:
  due:
    runs-on: ubuntu-24.04
    # The builds take the rest of this time.
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # The commits of earlier passes, and that of the previous release.
          fetch-depth: 0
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
      - name: Install micromamba
        run: |
          "$CONDA/bin/conda" create --yes --prefix "$RUNNER_TEMP/mamba" --override-channels --channel conda-forge micromamba
          sudo ln -s "$RUNNER_TEMP/mamba/bin/micromamba" /usr/local/bin/micromamba
      - name: Run the checks as root, which network namespaces need
        run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" ci/all --due --minutes 240
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: passes
          path: ci/passes.txt
