# What is too slow for every change: ci/nightly. It can also be started by hand, for a branch.
name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency: nightly-${{ github.ref }}

jobs:
  nightly:
    runs-on: ubuntu-latest
    timeout-minutes: 240
    # The servers are Debian's packages, and ci/hosts makes network namespaces as root.
    container:
      image: rust:1-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # ci/upgrade builds an earlier commit
      - name: Let git read the checkout, which belongs to another user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: ci/nightly
