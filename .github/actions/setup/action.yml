name: Set up
description: Installs micromamba, the Rust of packaging/rust-version and the other toolchains, in a container of rust:1-bookworm.
runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@v3
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - shell: bash
      run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        rust=$(cat packaging/rust-version)
        rustup toolchain install "$rust" --profile minimal
        rustup default "$rust"
        .ci/toolchains
        apt-get update -q
