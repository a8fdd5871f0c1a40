//go:build integration

package wine

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func TestOverlayCompilesWithInstalledGo(t *testing.T) {
	if _, err := exec.LookPath("go"); err != nil {
		t.Skip("needs go:", err)
	}
	path, err := WriteOverlay(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("go", "build", "-overlay", path, "net")
	cmd.Env = append(os.Environ(), "GOOS=windows", "GOARCH=amd64", "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if files, _ := filepath.Glob(filepath.Join(filepath.Dir(path), "*.go")); len(files) != 2 {
		t.Errorf("the overlay has %v", files)
	}
}
