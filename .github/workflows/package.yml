# Users get the newest dependencies, and not those of our lock file. ci/package tries their set-ups with them.
name: package

on:
  schedule:
    - cron: "43 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  package:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with:
          # The script installs this commit from a clone, which can't be shallow.
          fetch-depth: 0
      - uses: dtolnay/rust-toolchain@stable
      - run: sudo apt-get update && sudo apt-get install -y valgrind python3-yaml
      - run: ci/package
