name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:

permissions:
  contents: read

jobs:
  toolchain:
    runs-on: ubuntu-24.04
    outputs:
      image: ${{ steps.read.outputs.image }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - id: read
        run: echo "image=swift:$(cat .swift-version)-bookworm" >> "$GITHUB_OUTPUT"

  test:
    needs: toolchain
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: ${{ needs.toolchain.outputs.image }}
      # The tests of network namespaces, io_uring and packages need these rights.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - run: .ci/run
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: test-logs
          include-hidden-files: true
          path: .build/test-logs
      - name: Build the packages
        if: github.ref_type == 'tag'
        run: |
          make dist
          version=$(.build/release/gwnode version)
          if [ "$version" != "gwnode ${GITHUB_REF_NAME#v}" ]; then
            echo "the tag is $GITHUB_REF_NAME, but Sources/Gateway/Node/Version.swift makes $version" >&2
            exit 1
          fi
          mkdir packages
          cp .build/packages/*.deb .build/packages/*.rpm .build/packages/*.tar.gz .build/packages/*.debug packages
          cd packages
          sha256sum -- *.deb *.rpm *.tar.gz *.debug > SHA256SUMS
      - uses: actions/upload-artifact@v4
        if: github.ref_type == 'tag'
        with:
          name: packages
          path: packages
          if-no-files-found: error

  release-tests:
    if: github.ref_type == 'tag'
    uses: ./.github/workflows/nightly.yml
    with:
      suites: release

  release:
    if: github.ref_type == 'tag'
    needs: [test, release-tests]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: packages
      - name: Attach the packages to a draft release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." ./*
