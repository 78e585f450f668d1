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
      - uses: dtolnay/rust-toolchain@stable
        id: rust
      - name: Valgrind, which counts instructions
        run: command -v valgrind || { sudo apt-get update && sudo apt-get install -y valgrind; }
      - uses: actions/cache/restore@v6
        id: cache
        with:
          path: |
            ~/.cargo/registry
            ~/.cargo/git
            PLACE/target
          key: bench-${{ steps.rust.outputs.cachekey }}-${{ hashFiles('PLACE/Cargo.lock') }}-${{ github.sha }}
          # After a change of the lock file the main branch starts afresh, so that its cache does not keep growing.
          restore-keys: |
            bench-${{ steps.rust.outputs.cachekey }}-${{ hashFiles('PLACE/Cargo.lock') }}-
            bench-${{ steps.rust.outputs.cachekey }}-${{ github.event_name == 'push' && 'none' || '' }}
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
          # The gate is a part of the head, and so can't report that the head does not build.
          if ! CARGO_TERM_COLOR=never cargo consensus-bench --version 2>"$RUNNER_TEMP/build.log"; then
            cat "$RUNNER_TEMP/build.log"
            { printf '<!-- consensus-bench gate -->\n## Blocked: the head does not build\n\n'
              grep -m1 -A12 '^error' "$RUNNER_TEMP/build.log" | sed '/^$/Q; s/^/    /'
            } | tee "$REPORT/comment.md" >> "$GITHUB_STEP_SUMMARY"
            exit 1
          fi
          cargo consensus-bench gate --base "$BASE" \
            --write "markdown=$REPORT/comment.md" --write "html=$REPORT/report.html" --write "markdown=$GITHUB_STEP_SUMMARY"
      - name: Build this commit as the base of later pull requests
        if: ${{ !cancelled() && github.event_name == 'push' }}
        working-directory: PLACE
        run: cargo consensus-bench gate --base HEAD --tier exact --counts-of-base || true
      - uses: actions/cache/save@v6
        if: always() && github.event_name == 'push' && steps.cache.outputs.cache-hit != 'true'
        with:
          path: |
            ~/.cargo/registry
            ~/.cargo/git
            PLACE/target
          key: ${{ steps.cache.outputs.cache-primary-key }}
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: consensus-bench
          path: ${{ runner.temp }}/report
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: findings
          path: PLACE/target/consensus-bench/findings
          if-no-files-found: ignore
