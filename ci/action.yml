name: consensus-bench gate
description: Judges a pull request against its base; fails when it regresses.

# Another repository uses it as
#   - uses: actions/checkout@v7
#     with:
#       fetch-depth: 0
#       # The change itself: its merge into the main branch, which is checked out otherwise, has others' changes too.
#       ref: ${{ github.event.pull_request.head.sha }}
#   - uses: dtolnay/rust-toolchain@stable
#   - uses: OWNER/consensus-bench/ci@main
#     with: { package: my-suite }
# in a workflow that runs on pull requests, merge groups and pushes to the main branch. Only those pushes save their builds, which
# then serve all pull requests. `consensus-bench new` writes a workflow that does the same
# without this action. docs/guides/gate.md, "In another repository", says what a package needs that was not made by it.

inputs:
  base:
    description: The commit to compare with; by default the base of the pull request or of the merge queue, or what the branch had before this push
    default: ${{ github.event.pull_request.base.sha || github.event.merge_group.base_sha || github.event.before }}
  folder:
    description: Where the workspace is within the repository
    default: "."
  package:
    description: The package with the program `consensus-bench`, which judges; `[build]` of `ci/policy.toml` says what is judged
    default: consensus-bench-suite
  tiers:
    description: Tiers to run, separated by commas; all that the policy has when empty
    default: ""
  strict:
    description: Whether what is inconclusive fails too, and a tier of `tiers` that judged nothing
    default: "false"
  shard:
    description: This job's part of the seeds, as in 2/4
    default: ""
  valgrind:
    description: Whether valgrind is installed, for the instruction tier
    default: "true"

outputs:
  code:
    description: The gate's exit code
    value: ${{ steps.gate.outputs.code }}

runs:
  using: composite
  steps:
    # Before the first commit of a branch GitHub gives one of zeros, and of a run that someone started none. The gate then
    # compares with the committed counts alone.
    - name: Base commit
      id: base
      shell: bash
      env:
        BASE: ${{ inputs.base }}
      run: |
        zeros=0000000000000000000000000000000000000000
        if [[ -z $BASE && $GITHUB_EVENT_NAME =~ ^(pull_request|merge_group) ]]; then
          echo "::error::the event $GITHUB_EVENT_NAME has a base, but the input \`base\` is empty; leave it out, or give a commit"
          exit 5
        fi
        BASE=${BASE:-$zeros}
        # After a forced push no branch has the former commit, and it may be gone.
        [[ $BASE == "$zeros" ]] || git cat-file -e "$BASE^{commit}" 2>/dev/null ||
          git fetch --no-tags --depth=1 origin "$BASE" || [[ $GITHUB_EVENT_NAME != push ]] || BASE=$zeros
        echo "commit=$BASE" >> "$GITHUB_OUTPUT"

    - name: Valgrind
      if: inputs.valgrind == 'true' && runner.os == 'Linux'
      shell: bash
      run: command -v valgrind >/dev/null || { sudo apt-get update && sudo apt-get install -y valgrind; }

    - name: Compiler
      id: compiler
      shell: bash
      working-directory: ${{ inputs.folder }}
      run: echo "key=$(rustc -vV | git hash-object --stdin | cut -c 1-12)" >> "$GITHUB_OUTPUT"

    # After a change of the lock file the main branch starts afresh, so that its cache does not keep growing.
    - name: Builds of earlier runs
      id: cache
      uses: actions/cache/restore@v6
      with:
        path: |
          ~/.cargo/registry
          ~/.cargo/git
          ${{ inputs.folder }}/target/consensus-bench/gate/base-target
          ${{ inputs.folder }}/target/consensus-bench/gate/head-target
          ${{ inputs.folder }}/target/consensus-bench/gate/tree-target
          ${{ inputs.folder }}/target/consensus-bench/gate/*-files.json
        key: consensus-bench-${{ steps.compiler.outputs.key }}-${{ hashFiles(format('{0}/Cargo.lock', inputs.folder)) }}-${{ github.sha }}
        restore-keys: |
          consensus-bench-${{ steps.compiler.outputs.key }}-${{ hashFiles(format('{0}/Cargo.lock', inputs.folder)) }}-
          consensus-bench-${{ steps.compiler.outputs.key }}-${{ github.event_name == 'push' && 'none' || '' }}

    - name: Gate
      id: gate
      shell: bash
      working-directory: ${{ inputs.folder }}
      env:
        BASE: ${{ steps.base.outputs.commit }}
        FOLDER: ${{ inputs.folder }}
        TIERS: ${{ inputs.tiers }}
        SHARD: ${{ inputs.shard }}
        STRICT: ${{ inputs.strict }}
        CONSENSUS_BENCH_PACKAGE: ${{ inputs.package }}
        REPORT: ${{ runner.temp }}/consensus-bench
        NUMBER: ${{ github.event.pull_request.number }}
      run: |
        rm -rf "$REPORT" && mkdir -p "$REPORT"
        # Several suites and shards of one run need an artifact each.
        echo "artifact=consensus-bench-$(tr -cs '[:alnum:]' - <<<"$CONSENSUS_BENCH_PACKAGE $FOLDER $TIERS $SHARD")report" >> "$GITHUB_OUTPUT"
        echo "$NUMBER" > "$REPORT/pull-request"
        options=(--write "markdown=$REPORT/comment.md" --write "junit=$REPORT/junit.xml" --write "json=$REPORT/gate.json")
        options+=(--write "html=$REPORT/report.html")
        [[ -z $TIERS ]] || options+=(--tier "$TIERS")
        [[ -z $SHARD ]] || options+=(--shard "$SHARD")
        [[ $STRICT != true ]] || options+=(--strict)
        code=0
        "$GITHUB_ACTION_PATH/gate" "$BASE" -- "${options[@]}" || code=$?
        echo "code=$code" >> "$GITHUB_OUTPUT"
        if [[ -d target/consensus-bench/findings ]]; then cp -r target/consensus-bench/findings "$REPORT"; fi
        if [[ -f $REPORT/comment.md ]]; then cat "$REPORT/comment.md" >> "$GITHUB_STEP_SUMMARY"; fi

    # Whatever came of the gate: a regression, or a limit of time that was reached, makes the next build no shorter.
    - name: Builds for later runs
      if: always() && github.event_name == 'push' && steps.cache.outputs.cache-hit != 'true'
      uses: actions/cache/save@v6
      with:
        path: |
          ~/.cargo/registry
          ~/.cargo/git
          ${{ inputs.folder }}/target/consensus-bench/gate/base-target
          ${{ inputs.folder }}/target/consensus-bench/gate/head-target
          ${{ inputs.folder }}/target/consensus-bench/gate/tree-target
          ${{ inputs.folder }}/target/consensus-bench/gate/*-files.json
        key: ${{ steps.cache.outputs.cache-primary-key }}

    # A pull request from a fork may not comment; a workflow of its own takes the comment from here.
    - name: Report
      if: always() && steps.gate.outputs.artifact
      uses: actions/upload-artifact@v7
      with:
        name: ${{ steps.gate.outputs.artifact }}
        path: ${{ runner.temp }}/consensus-bench

    - name: Verdict
      shell: bash
      env:
        CODE: ${{ steps.gate.outputs.code }}
      run: exit "$CODE"
