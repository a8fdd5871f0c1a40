//go:build release

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// placeholderGo stands in for the go command in scripts/package. The tables of the MSI do not depend on the programs.
const placeholderGo = `#!/bin/sh
while [ $# -gt 0 ]; do
  case $1 in
    -o) echo placeholder | tee "$2/had.exe" >"$2/hactl.exe" ;;
    -bill | -licences) echo placeholder >"$2" ;;
  esac
  shift
done
`

// buildPlaceholderMSI returns the path of an installer that contains no real programs.
func buildPlaceholderMSI(t *testing.T, version string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "go"), []byte(placeholderGo), 0o755); err != nil {
		t.Fatal(err)
	}
	runScript(t, `PATH=$1:$PATH scripts/package -o "$1" -only windows/amd64 "$2"`, dir, version)
	return filepath.Join(dir, "had-"+version+"-windows-amd64.msi")
}

func TestInstallerOfDevelopmentBuildPrecedesReleases(t *testing.T) {
	msi := buildPlaceholderMSI(t, "2.0.1-dev.20270101000900.g1a2b3c4") // 8 * 65536 + 1321 minutes after the beginning of 2026
	if got := runScript(t, `msiinfo export "$1" Property | grep ^ProductVersion | cut -f 2`, msi); got != "0.8.1321" {
		t.Errorf("the product version is %s, want 0.8.1321", got)
	}
}

// Windows Installer fails with error 1939 when it applies a restart action from the MsiServiceConfig tables. Wine
// ignores these tables, so this test reads the MSI.
func TestInstallerDoesNotUseServiceConfigTables(t *testing.T) {
	names := runScript(t, `msiinfo tables "$1"; msiinfo export "$1" InstallExecuteSequence`, buildPlaceholderMSI(t, "2.0.0"))
	for name, want := range map[string]bool{"ServiceInstall": true, "InstallServices": true,
		"MsiServiceConfig": false, "MsiConfigureServices": false} {
		if got := strings.Contains(names, name); got != want {
			t.Errorf("the MSI contains %s: %t, want %t", name, got, want)
		}
	}
}
