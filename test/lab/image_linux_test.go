//go:build release

package lab

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
)

// A fake debootstrap mounts /proc in the image, as the real one does, and is then interrupted.
func TestInterruptedBootstrapLeavesNoMounts(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root")
	}
	bin, tree := t.TempDir(), t.TempDir()
	script := `#!/bin/sh
mkdir "$4/proc" && mount -t proc proc "$4/proc" && touch "$4/mounted" && exec sleep 1000`
	if err := os.WriteFile(filepath.Join(bin, "debootstrap"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	t.Cleanup(func() { unmountUnder(tree) })
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- Bootstrap(ctx, "trixie", tree) }()
	testutil.EventuallyWithin(t, 30*time.Second, "/proc is mounted", func() bool {
		_, err := os.Stat(filepath.Join(tree, "mounted"))
		return err == nil
	})
	cancel()
	if err := <-ended; err == nil {
		t.Error("Bootstrap succeeded although it was canceled")
	}
	if _, err := os.Stat(filepath.Join(tree, "proc/self")); err == nil {
		t.Error("/proc is still mounted, so the tree cannot be removed")
	}
}
