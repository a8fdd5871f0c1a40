name: Prepare the lab
description: Installs Go and prepares an Ubuntu runner for tests that run as root in Debian nodes.

runs:
  using: composite
  steps:
    - uses: actions/setup-go@v6
      with:
        go-version-file: go.mod
        cache: false # The tests run as root, which has its own cache.
    - shell: bash
      run: |
        sudo apt-get update
        sudo apt-get install -y debian-archive-keyring
        sudo git config --global --add safe.directory "$GITHUB_WORKSPACE"
