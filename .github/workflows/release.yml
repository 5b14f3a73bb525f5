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
      - run: sudo apt-get update && sudo apt-get install -y rpm
      - run: make dist
      - name: Check that the tag names the version
        run: ls "target/dist/zkctl-${GITHUB_REF_NAME#v}-linux-x86_64.tar.gz"
      - name: Publish the tarballs, the packages and their checksums
        working-directory: target/dist
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          sha256sum zkctl-*.tar.gz zkctl_*.deb zkctl-*.rpm >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file ../../docs/CHANGELOG.md \
            zkctl-*.tar.gz zkctl_*.deb zkctl-*.rpm SHA256SUMS
