# Tests had on real Windows. The scripts of the jobs are in scripts/windows/ci.
name: Windows

on:
  push:
    branches: [main]
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  package:
    name: Build the packages
    runs-on: ubuntu-24.04 # Releases are built on Linux too.
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version-file: scripts/go-version.txt
      - run: sudo apt-get update && sudo apt-get install -y wixl msitools zip
      - name: Build two versions, to test the upgrade
        run: |
          ./scripts/package -only windows/amd64 2.0.1
          ./scripts/package -only windows/amd64 2.0.2
      - name: Build the Linux neighbor for the self-test
        run: CGO_ENABLED=0 go build -o dist/linux/ ./cmd/had
      - uses: actions/upload-artifact@v4
        with:
          name: dist
          path: dist

  go:
    name: Go tests (${{ matrix.os }})
    strategy:
      fail-fast: false
      matrix:
        os: [windows-2022, windows-2025]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - run: git config --global core.autocrlf false # The tests compare output with golden files.
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version-file: scripts/go-version.txt
      - run: .\scripts\windows\ci\go-tests.ps1
        shell: powershell

  node:
    name: ${{ matrix.script }} (${{ matrix.os }})
    needs: package
    strategy:
      fail-fast: false
      matrix:
        include:
          - { os: windows-2022, script: single-node }
          - { os: windows-2025, script: single-node }
          - { os: windows-2025, script: neighbor } # Only this image has WSL 2.
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-java@v5
        if: matrix.script == 'single-node'
        with:
          distribution: temurin
          java-version: 21
      - uses: actions/download-artifact@v5
        with:
          name: dist
          path: dist
      - run: .\scripts\windows\ci\${{ matrix.script }}.ps1
        shell: powershell # version 5.1, which is part of Windows Server
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: results-${{ matrix.script }}-${{ matrix.os }}
          path: results

  failover:
    name: Failover (Windows Server ${{ matrix.version }})
    strategy:
      fail-fast: false
      matrix:
        version: [2022, 2025]
    runs-on: windows-${{ matrix.version }}
    timeout-minutes: 60
    env:
      IMAGE: mcr.microsoft.com/windows/servercore:ltsc${{ matrix.version }}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version-file: scripts/go-version.txt
      - run: Start-Service docker; docker pull $env:IMAGE
      - run: go build -o C:\had\ ./cmd/had ./cmd/hactl ./test/cmd/testservice
      - run: go test ./test/wincluster -tags release -v -timeout 40m -programs C:\had -image $env:IMAGE
