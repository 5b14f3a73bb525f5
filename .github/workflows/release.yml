name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: write

jobs:
  release:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: make dist
      - name: Check that the tag names the version
        run: ls "target/dist/zkctl-${GITHUB_REF_NAME#v}-linux-x86_64.tar.gz"
      - name: Publish the tarball, the Debian package and their checksums
        working-directory: target/dist
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          sha256sum zkctl-*.tar.gz zkctl_*.deb >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file ../../docs/CHANGELOG.md \
            zkctl-*.tar.gz zkctl_*.deb SHA256SUMS
