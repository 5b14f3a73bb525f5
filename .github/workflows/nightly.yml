name: Nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  advisories:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    container: rust:1-bookworm
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/setup
      - run: .ci/deny advisories

  parts:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v7
      - id: list
        shell: bash
        run: |
          names=$(tests/soak/run soak --list-names | jq -Rnc '[inputs]')
          echo "names=$names" >>"$GITHUB_OUTPUT"

  # Each part draws a new seed, and prints it.
  soak:
    needs: parts
    strategy:
      fail-fast: false
      max-parallel: 10
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.names) }}
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: rust:1-bookworm
      options: --privileged --init --cgroupns=host --volume /dev:/dev
    env:
      PART: ${{ matrix.part }}
    steps:
      - uses: actions/checkout@v7
        with:
          # The runner compares this commit's version with the last release's.
          fetch-depth: 0
      - uses: ./.github/actions/setup
      # A part may rely on what `make test` installs, such as python3-venv.
      - run: tests/install-deps
      - if: startsWith(matrix.part, 'libfuzzer')
        run: rustup toolchain install nightly --profile minimal && cargo install --locked cargo-fuzz
      - run: tests/soak/run soak "$PART"
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.part }}
          path: |
            target/soak
            fuzz/artifacts
