package arch

import (
	"go/version"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// recordingGo stands in for the go command. At the first build, it records the toolchain setting and ends the script.
const recordingGo = `#!/bin/sh
case "$1 $2" in
  "env GOVERSION") echo "$INSTALLED_GO" ;;
  "env GOTOOLCHAIN") echo "$GOTOOLCHAIN" ;;
  build*) printf %s "$GOTOOLCHAIN" >"$0.toolchain"; exit 1 ;;
esac
`

// Users build their own packages, so the script must not depend on a workflow to select a patched Go.
func TestPackagesAreNeverBuiltWithAnOlderGo(t *testing.T) {
	t.Chdir("../..")
	release := readReleaseGo(t)
	series := version.Lang(release)

	for _, c := range []struct {
		installed, setting string
		want               string // the setting during the build; empty if the script must refuse to build
	}{
		{series + ".0", "auto", release},
		{series + ".0", "local", ""},
		{series + ".0", "path", ""},
		{release, "local", "local"},
		{release, "auto", "auto"},
		{series + ".100", "auto", "auto"},
		{"go1.100.0", "local", "local"},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "go"), []byte(recordingGo), 0o755); err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command("scripts/package", "-o", dir, "-only", "linux/amd64", "2.0.0")
		cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "INSTALLED_GO="+c.installed, "GOTOOLCHAIN="+c.setting)
		out, _ := cmd.CombinedOutput() // The script fails in every case.

		got, _ := os.ReadFile(filepath.Join(dir, "go.toolchain"))
		if string(got) != c.want {
			t.Errorf("%s with GOTOOLCHAIN=%s: built with %q, want %q\n%s", c.installed, c.setting, got, c.want, out)
		}
		if c.want == "" && !strings.Contains(string(out), release) {
			t.Errorf("%s with GOTOOLCHAIN=%s: the refusal does not name %s:\n%s", c.installed, c.setting, release, out)
		}
	}
}
