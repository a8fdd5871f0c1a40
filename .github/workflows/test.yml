name: Test

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  unit:
    name: Unit tests
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod # The oldest Go that must run the tests.
      - run: go test ./...

  ci:
    name: CI tier
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    env:
      HAD_TEST_RESULTS: /tmp/had-test-results # The last summary covers both commands.
    # The lab needs Debian, root, and directories that can hold overlay file systems.
    container:
      image: golang:1.27-bookworm
      options: --privileged --init --cgroupns=host --volume /tmp --volume /var/cache/had-lab
    steps:
      - uses: actions/checkout@v5
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: ./scripts/test
      - if: ${{ !cancelled() }}
        run: ./scripts/test remaining

  release:
    name: Release tier (${{ matrix.stage }})
    if: github.ref_type == 'tag' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    container:
      image: golang:1.27-bookworm
      options: --privileged --init --cgroupns=host --volume /tmp --volume /var/cache/had-lab
    strategy:
      fail-fast: false
      matrix:
        stage: [packages, docs, race, simulator, e2e, guests, nemesis, mutants, bench, wine]
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The upgrade test builds the previous release.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - if: matrix.stage == 'wine' # The script installs PowerShell with micromamba.
        uses: mamba-org/setup-micromamba@v2
      - run: ./scripts/test release ${{ matrix.stage }}
