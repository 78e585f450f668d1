# Judges every pull request. `bench-comment` puts the report under it.
name: bench

on:
  pull_request:
  merge_group:
  # What the main branch builds is in the cache for every pull request.
  push:
    branches: [main, master]

permissions:
  contents: read

jobs:
  gate:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          # The change itself and not its merge into the main branch.
          ref: ${{ github.event.pull_request.head.sha }}
      # The runner has Go, a C compiler and Python. Install other tools here, but not your library:
      # the manifest's `build` does that for each side.
      - uses: actions/cache/restore@v6
        id: cache
        with:
          path: ~/.local/bin/consensus-bench
          key: consensus-bench-${{ hashFiles('.github/workflows/bench.yml') }}
      - name: Install consensus-bench
        if: steps.cache.outputs.cache-hit != 'true'
        run: |
          cargo install --locked --root "$HOME/.local" --bin consensus-bench SOURCE
      - uses: actions/cache/save@v6
        if: steps.cache.outputs.cache-hit != 'true'
        with:
          path: ~/.local/bin/consensus-bench
          key: ${{ steps.cache.outputs.cache-primary-key }}
      # The report's commands then name the program as it is called on any machine.
      - run: echo "$HOME/.local/bin" >> "$GITHUB_PATH"
      - name: Conformance
        working-directory: PLACE
        run: consensus-bench conformance ./protocol.toml
      - name: Gate
        working-directory: PLACE
        env:
          BASE: ${{ github.event.pull_request.base.sha || github.event.merge_group.base_sha || github.event.before }}
          NUMBER: ${{ github.event.pull_request.number }}
          REPORT: ${{ runner.temp }}/report
        run: |
          mkdir -p "$REPORT"
          echo "$NUMBER" > "$REPORT/pull-request"
          # After a forced push no branch has the former commit, and the gate judges what needs no base. Any other event needs its base.
          git cat-file -e "$BASE^{commit}" 2>/dev/null || git fetch --no-tags origin "$BASE" ||
            [[ $GITHUB_EVENT_NAME != push ]] || BASE=0000000000000000000000000000000000000000
          consensus-bench gate --protocol ./protocol.toml --base "$BASE" \
            --write "markdown=$REPORT/comment.md" --write "html=$REPORT/report.html" --write "markdown=$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: consensus-bench
          path: ${{ runner.temp }}/report
