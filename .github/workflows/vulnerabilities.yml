name: Vulnerabilities

# govulncheck needs the online vulnerability database, so it is not part of ./scripts/test.
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 4 * * 1" # New reports also concern code that has not changed.
  workflow_dispatch:

permissions:
  contents: read

jobs:
  govulncheck:
    name: govulncheck (${{ matrix.os }})
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    strategy:
      fail-fast: false
      matrix:
        os: [linux, windows]
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version-file: scripts/go-version.txt # Releases are built with it. Raise it if the scan reports the standard library.
      - run: go install golang.org/x/vuln/cmd/govulncheck@v1.11.0
      - run: GOOS=${{ matrix.os }} govulncheck ./cmd/...
