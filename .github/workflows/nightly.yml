name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      suites:
        description: Suites or tiers, as in Tests/run --list
        default: nightly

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

  suite:
    needs: plan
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
          # The suite last-release builds an earlier commit.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - run: make nightly SUITES=${{ matrix.suite }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: ${{ matrix.suite }}
          include-hidden-files: true
          path: |
            .build/test-logs
            .build-fuzz/findings
