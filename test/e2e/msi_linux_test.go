//go:build release

package e2e

import (
	"os"
	"os/exec"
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

// Windows Installer fails with error 1939 when it applies a restart action from the MsiServiceConfig tables. Wine
// ignores these tables, so this test reads the MSI.
func TestInstallerDoesNotUseServiceConfigTables(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "go"), []byte(placeholderGo), 0o755); err != nil {
		t.Fatal(err)
	}
	run := func(program string, args ...string) string {
		t.Helper()
		cmd := exec.Command(program, args...)
		cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"))
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", program, err, out)
		}
		return string(out)
	}
	run("../../scripts/package", "-o", dir, "-only", "windows/amd64", "2.0.0")
	msi := filepath.Join(dir, "had-2.0.0-windows-amd64.msi")
	names := run("msiinfo", "tables", msi) + run("msiinfo", "export", msi, "InstallExecuteSequence")
	for name, want := range map[string]bool{"ServiceInstall": true, "InstallServices": true,
		"MsiServiceConfig": false, "MsiConfigureServices": false} {
		if got := strings.Contains(names, name); got != want {
			t.Errorf("the MSI contains %s: %t, want %t", name, got, want)
		}
	}
}
