# Archives of the programs, with each tag. They are tried before anything is published.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: write
  actions: write

jobs:
  archive:
    strategy:
      matrix:
        machine: [ubuntu-latest, ubuntu-24.04-arm, macos-latest]
    runs-on: ${{ matrix.machine }}
    steps:
      - uses: actions/checkout@v7
      - uses: dtolnay/rust-toolchain@stable
      - run: ci/archive archive
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.machine }}
          path: archive/*.tar.gz

  publish:
    if: github.ref_type == 'tag'
    needs: archive
    runs-on: ubuntu-latest
    steps:
      - uses: actions/download-artifact@v8
        with:
          path: archive
          merge-multiple: true
      - run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --generate-notes archive/*.tar.gz
        env:
          GH_TOKEN: ${{ github.token }}
      # What this workflow's token does starts no other workflow, unless it is asked for by name.
      - run: gh workflow run comparison.yml --raw-field "ref=$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY"
        env:
          GH_TOKEN: ${{ github.token }}
