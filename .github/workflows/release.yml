name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

# A registry cannot refuse the second of two pushes to one tag.
concurrency: release-${{ github.ref }}

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: rust:1-bookworm
      options: --privileged --init --cgroupns=host --volume /dev:/dev
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/setup
      - run: rustup component add clippy rustfmt
      - run: make check
      - run: make test

  build:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    # The images get the libraries of this Debian.
    container:
      image: rust:1-bookworm
      options: --privileged --init --cgroupns=host --volume /dev:/dev
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/setup
      - run: tests/install-deps soak
      - run: make dist
      - name: Run the packages
        run: >-
          ZKCTL_PACKAGES=$PWD/target/dist cargo test --locked --test system -- --ignored
          the_package_works_on_an_old_debian each_architecture_has_a_deb
      - run: packaging/assemble "$GITHUB_REF_NAME" "ghcr.io/$GITHUB_REPOSITORY" target/dist target/publish
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: target/publish

  # A job of its own, so that a repeated run publishes the same bytes.
  publish:
    needs: [test, build]
    runs-on: ubuntu-latest
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
      id-token: write
      attestations: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: target/publish
      - uses: actions/attest-build-provenance@v4
        with:
          subject-checksums: target/publish/subjects
      - name: Log in to the registry
        run: |
          skopeo login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
      - run: packaging/publish target/publish
