# Builds the packages for a version tag and attaches them, with their checksums, to the release of that tag.
# If the release does not exist, it is created as a draft. See "Make a release" in CONTRIBUTING.md.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+", "v[0-9]+.[0-9]+.[0-9]+-rc.[0-9]+"]

permissions:
  contents: read

jobs:
  package:
    name: Build the packages
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Check that the changelog describes this version
        if: ${{ !contains(github.ref_name, '-rc.') }}
        run: test "v$(./scripts/version)" = "$GITHUB_REF_NAME"
      - uses: actions/setup-go@v6
        with:
          go-version-file: scripts/go-version.txt
          cache: false # A release must not depend on files that another run has written.
      - run: sudo apt-get update && sudo apt-get install -y wixl msitools zip
      - run: ./scripts/package "${GITHUB_REF_NAME#v}"
      # GitHub renames an asset whose name has a tilde, as the Linux packages of a release candidate do. The checksum
      # file would then no longer match.
      - name: Replace tildes in file names
        if: contains(github.ref_name, '-rc.')
        working-directory: dist
        run: |
          for file in *~*; do mv "$file" "${file//\~/.}"; done
          sed -i 's/~/./g' had-*.sha256
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: dist
          if-no-files-found: error

  # Only this job can write to the repository. It runs no code from the repository or its dependencies.
  attach:
    name: Attach the packages to the release
    needs: package
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
      TAG: ${{ github.ref_name }}
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: packages
      - run: sha256sum --check --strict "had-${TAG#v}.sha256"
      - name: Create a draft unless the release exists
        env:
          CANDIDATE: ${{ contains(github.ref_name, '-rc.') }}
        run: |
          gh release view "$TAG" >/dev/null ||
            gh release create "$TAG" --draft --verify-tag --prerelease="$CANDIDATE" --title "had ${TAG#v}" \
              --notes "Read the [changelog]($GITHUB_SERVER_URL/$GH_REPO/blob/$TAG/CHANGELOG.md) before you upgrade."
      - run: gh release upload "$TAG" ./* --clobber
