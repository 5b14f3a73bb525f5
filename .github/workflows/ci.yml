name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: rust:1-bookworm
      # The tests make network namespaces and loop devices, and boot hosts with systemd-nspawn.
      options: --privileged --init --cgroupns=host --volume /dev:/dev
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/setup
      - run: rustup component add clippy rustfmt
      - run: .ci/run
