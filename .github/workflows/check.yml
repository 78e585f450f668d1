name: check

on:
  push:
  pull_request:

permissions:
  contents: read

env:
  CARGO_TERM_COLOR: always

jobs:
  check:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: dtolnay/rust-toolchain@stable
        with:
          components: rustfmt, clippy
      - uses: Swatinem/rust-cache@v2
        with:
          cache-on-failure: true
      - uses: taiki-e/install-action@v2
        with:
          tool: cargo-deny,shellcheck
      # With these the report is opened in the runner's Chrome; without them that test says so and passes.
      - name: Packages of the report's browser test
        run: npm ci --prefix ci/browser
      - name: Gate
        run: ci/check
      # Last and apart: a new advisory is not a fault of the change under test.
      - name: Advisories
        if: ${{ !cancelled() }}
        run: cargo deny check advisories
