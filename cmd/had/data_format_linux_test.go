package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"hacluster/internal/peer/identity"
)

func writeOtherFormatData(t *testing.T, dir string) {
	t.Helper()
	const text = `{"format": 2, "node": {"cluster": "c", "cluster_id": "i", "name": "n1", "node_id": "x", "role": "member"}}`
	err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, "identity.json"), []byte(text), 0o600))
	if err != nil {
		t.Fatal(err)
	}
}

func TestOtherFormatDataIsRefusedAndLeftUnchanged(t *testing.T) {
	file, n := writeNodeConfig(t)
	writeOtherFormatData(t, n.DataDir)
	expectRun(t, exitConfig, []string{"check", file}, n.DataDir, "hactl config export")
	expectRun(t, exitConfig, []string{"run", "--alone", "--config", file}, n.DataDir, "hactl config export")
	if _, err := loadNodeForInstall(file); err == nil {
		t.Fatal("had install would replace the running agent")
	}
	expectRun(t, exitConfig, []string{"run", "--config", file}, n.DataDir, "hactl config export")
	if files, err := os.ReadDir(n.DataDir); err != nil || len(files) != 1 {
		t.Errorf("the data directory has changed: %v, %v", files, err)
	}
	if _, err := os.Stat(filepath.Dir(n.Socket)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the runtime directory was created, so the supervisor may have started: %v", err)
	}
}

func TestPackageRefusesOtherFormat(t *testing.T) {
	_, n := writeNodeConfig(t)
	root := t.TempDir()
	preinstall := func() (string, error) {
		cmd := exec.Command("sh", "../../scripts/linux/preinstall", "upgrade")
		cmd.Env = append(os.Environ(), "DPKG_ROOT="+root)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	if out, err := preinstall(); err != nil {
		t.Fatalf("on a new machine: %v: %s", err, out)
	}
	etc := filepath.Join(root, "etc/had")
	if err := errors.Join(os.MkdirAll(etc, 0o700), os.WriteFile(etc+"/had.toml", n.Encode(), 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"/var/lib/had", "/var/lib/had@shop", n.DataDir} {
		writeOtherFormatData(t, root+dir)
		if out, err := preinstall(); err == nil || !strings.Contains(out, dir) {
			t.Errorf("with old data in %s: %v: %s", dir, err, out)
		}
		if err := identity.Save(root+dir, identity.Identity{Name: "n1"}); err != nil {
			t.Fatal(err)
		}
		if out, err := preinstall(); err != nil {
			t.Errorf("with current data in %s: %v: %s", dir, err, out)
		}
	}
}
