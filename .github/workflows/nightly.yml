name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      suites:
        description: Suites or tiers, as in Tests/run --list
        default: nightly
  workflow_call:
    inputs:
      suites:
        type: string
        required: true

permissions:
  contents: read

jobs:
  plan:
    runs-on: ubuntu-24.04
    outputs:
      image: ${{ steps.read.outputs.image }}
      suites: ${{ steps.read.outputs.suites }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - id: read
        shell: bash
        env:
          SUITES: ${{ inputs.suites || 'nightly' }}
        run: |
          suites=$(xargs Tests/run --list <<< "$SUITES" | jq -Rnc '[inputs | split(" ")[0]]')
          echo "suites=$suites" >> "$GITHUB_OUTPUT"
          echo "image=swift:$(cat .swift-version)-bookworm" >> "$GITHUB_OUTPUT"

  # Many suites share each of these builds.
  build:
    needs: plan
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      matrix:
        include:
          - target: build-tests
            files: .build/release/{gwnode,gwnodePackageTests.xctest,soak,write-mutants}
          - target: build-quick-tests
            files: .build-quick/release/{gwnode,gwnodePackageTests.xctest,forward-messages,write-mutants}
          - target: build-released
            files: .build-released/{gwnode,gwnode.deb}
    container:
      image: ${{ needs.plan.outputs.image }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          # The last release is built from an earlier commit.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - run: make ${{ matrix.target }}
      - name: Pack the programs, because an artifact loses their modes
        shell: bash
        run: tar --create --file ${{ matrix.target }}.tar ${{ matrix.files }}
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.target }}
          path: ${{ matrix.target }}.tar
          retention-days: 3

  suite:
    needs: [plan, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        suite: ${{ fromJSON(needs.plan.outputs.suites) }}
    container:
      image: ${{ needs.plan.outputs.image }}
      # The tests of network namespaces, io_uring and packages need these rights.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - uses: actions/download-artifact@v4
        with:
          pattern: build-*
          merge-multiple: true
      - run: for archive in build-*.tar; do tar --extract --file "$archive"; rm "$archive"; done
      - run: make nightly SUITES=${{ matrix.suite }}
        env:
          PREBUILT: build build-tests build-soak build-quick-tests build-forward-messages build-write-mutants build-released
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: ${{ matrix.suite }}
          include-hidden-files: true
          path: |
            .build/test-logs
            .build-fuzz/findings
