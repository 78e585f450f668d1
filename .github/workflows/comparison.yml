# Measures the comparison of docs/evidence/comparison anew, and publishes it as a page of its own. `release` starts it, and it
# can be started by hand.
name: comparison

on:
  # The environment `github-pages` accepts only runs of the default branch, so a release passes its tag as an input.
  workflow_dispatch:
    inputs:
      ref:
        description: The tag or commit to measure; by default that of the branch
        type: string
        default: ""

permissions:
  contents: read
  pages: write
  id-token: write

concurrency: comparison

jobs:
  measure:
    runs-on: ubuntu-latest
    timeout-minutes: 360
    environment:
      name: github-pages
      url: ${{ steps.page.outputs.page_url }}
    steps:
      - uses: actions/checkout@v7
        with:
          ref: ${{ inputs.ref }}
      - uses: dtolnay/rust-toolchain@stable
      - name: Servers, without starting them as services
        run: |
          printf '#!/bin/sh\nexit 101\n' | sudo tee /usr/sbin/policy-rc.d
          sudo chmod +x /usr/sbin/policy-rc.d
          sudo apt-get update
          sudo apt-get install -y --no-install-recommends \
            etcd-server zookeeper nats-server rabbitmq-server erlang-dev redis-server serf strace
      - uses: erlef/setup-beam@v1
        with:
          otp-version: "27"
      - name: The makers' newest releases; ZooKeeper and Serf stay the distribution's
        env:
          GH_TOKEN: ${{ github.token }}
        working-directory: ${{ runner.temp }}
        run: |
          newest() {
            gh release download --repo "$2" "$3" "$4" --output "$1.archive"
            mkdir "$1"
            tar xf "$1.archive" -C "$1" --strip-components 1
          }
          newest etcd etcd-io/etcd --pattern '*-linux-amd64.tar.gz'
          newest nats nats-io/nats-server --pattern '*-linux-amd64.tar.gz'
          newest rabbitmq rabbitmq/rabbitmq-server --pattern 'rabbitmq-server-generic-unix-[0-9]*.tar.xz'
          newest redis redis/redis --archive tar.gz
          newest valkey valkey-io/valkey --archive tar.gz
          make -j4 -C redis/src
          make -j4 -C valkey/src
      - run: >-
          cargo run --release -p consensus-bench-comparison --
          --program "etcd=$RUNNER_TEMP/etcd/etcd"
          --program "nats=$RUNNER_TEMP/nats/nats-server"
          --program "rabbitmq=$RUNNER_TEMP/rabbitmq/sbin/rabbitmq-server"
          --program "redis=$RUNNER_TEMP/redis/src/redis-server"
          --program "redis-valkey=$RUNNER_TEMP/valkey/src/valkey-server"
      - uses: actions/upload-artifact@v7
        with:
          name: comparison
          path: target/comparison/*.json
      - uses: actions/configure-pages@v5
      - uses: actions/upload-pages-artifact@v4
        with:
          path: docs/evidence/comparison
      - id: page
        uses: actions/deploy-pages@v4
