//go:build release

package lab

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestFillAndFreeDisk(t *testing.T) {
	l := newLab(t, Options{Nodes: []string{"n1"}})
	n := l.Node("n1")
	if n.FillDisk() == nil {
		t.Error("FillDisk succeeded without a small disk")
	}
	if err := n.MountSmallDisk(1<<20, "var", "data"); err != nil {
		t.Fatal(err)
	}
	file := n.Path("var", "data", "file")
	write := func() error { return os.WriteFile(file, make([]byte, 8192), 0o644) }
	if err := write(); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := n.FillDisk(); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file+"2", make([]byte, 8192), 0o644); !errors.Is(err, unix.ENOSPC) {
			t.Errorf("writing to a full disk: %v", err)
		}
		if b, err := os.ReadFile(file); err != nil || len(b) != 8192 {
			t.Errorf("reading an existing file: %d bytes, %v", len(b), err)
		}
		if err := l.Heal(); err != nil {
			t.Fatal(err)
		}
		if err := write(); err != nil {
			t.Error(err)
		}
	}
	if err := n.PowerCut(); err != nil {
		t.Fatal(err)
	}
	if err := n.PowerOn(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(file); err != nil {
		t.Error("the file did not survive a power cut:", err)
	}
	dir := filepath.Dir(file)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if b, err := os.ReadFile("/proc/self/mountinfo"); err != nil || bytes.Contains(b, []byte(" "+dir+" ")) {
		t.Error("the mount is left:", err)
	}
}
