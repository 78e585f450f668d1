#!/usr/bin/env bash
# Sourced by .ci/run and ci/nightly, which define `run_part NAME`: runs parts, times them, and sums them up.

export PATH=$PATH:$PWD/target/tools/bin

logs=$(mktemp -d)
trap 'rm -rf "$logs"' EXIT

# A part that fails does not keep the next ones from running.
run_timed() {
    local start=$SECONDS outcome=ok
    echo "=== $1"
    run_part "$1" > >(tee "$logs/$1.log") 2>&1 || outcome=failed
    echo "$1: $outcome, $((SECONDS - start)) s, $(df --output=avail --block-size=G . | tail -n 1 | tr -d ' ') free" >>"$logs/timings"
}

# Runs parts without showing their output, at the lowest priority: they get the time in which others wait. To be called with `&`.
beside() {
    local part
    renice -n 19 -p "$BASHPID"
    for part in "$@"; do
        run_timed "$part"
    done
} >/dev/null 2>&1

# Shows the output of parts that ran beside others.
show() {
    local part
    for part in "$@"; do
        echo "=== $part"
        cat "$logs/$part.log"
    done
}

# Shows the end of each failed part again, then all times. Fails if a part did.
sum_up() {
    local failed part
    failed=$(sed -n 's/: failed, .*//p' "$logs/timings")
    for part in $failed; do
        echo "=== the end of $part, which failed"
        grep -vE '^ *(Compiling|Checking|Downloaded) ' "$logs/$part.log" | tail -n 60 || true
        # Later test programs push a failed test's message out of those lines.
        grep -A 12 -E '^---- .* stdout ----$' "$logs/$part.log" | cut -c 1-500 | head -n 100 || true
    done
    echo "=== timings"
    cat "$logs/timings"
    echo "total: $SECONDS s"
    [[ -z $failed ]]
}
