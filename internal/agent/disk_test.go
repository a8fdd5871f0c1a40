package agent

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestHungDiskWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		changes, answer := 0, make(chan diskStatus)
		d := diskMonitor{dir: "/data", onChange: func() { changes++ }}
		done := make(chan struct{})
		go func() { defer close(done); d.runWith(ctx, func() diskStatus { return <-answer }) }()
		time.Sleep(2 * diskWriteTimeout)
		if w := d.Warnings(); len(w) != 1 || !strings.Contains(w[0], "/data is does not answer") || !d.hasFailed() {
			t.Errorf("while it hangs: %q", w)
		}
		answer <- diskStatus{}
		synctest.Wait()
		if w := d.Warnings(); len(w) != 0 || changes != 2 || d.hasFailed() {
			t.Errorf("afterwards: %q, %d changes", w, changes)
		}
		cancel()
		<-done
	})
}

func TestFreeSpaceWarning(t *testing.T) {
	const mb = 1 << 20
	for name, c := range map[string]struct {
		free, total, files uint64
		want               string
	}{
		"a large disk with room":          {201 * mb, 1000000 * mb, minFreeInodes, ""},
		"a large disk":                    {150 * mb, 1000000 * mb, minFreeInodes, "150 MB are free where /data is"},
		"a small disk with room":          {3 * mb, 40 * mb, minFreeInodes, ""},
		"a small disk":                    {mb, 40 * mb, minFreeInodes, "1 MB are free"},
		"a disk of which nothing is left": {0, 40 * mb, minFreeInodes, "0 MB are free"},
		"a disk with many small files": {900 * mb, 1000 * mb, minFreeInodes - 1,
			"only 99 more files can be made where /data is"},
	} {
		got := freeSpaceWarning("/data", c.free, c.total, c.files)
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
	if free, total, files, err := diskSpace(t.TempDir()); err != nil || total == 0 || free > total || files == 0 {
		t.Errorf("%d of %d bytes, %d files, %v", free, total, files, err)
	}
}

// The agent keeps using the open file, so nothing else would reveal the deletion before the next start.
func TestDeletedStoreWarning(t *testing.T) {
	d := diskMonitor{dir: t.TempDir(), requiredFile: diskCheckFile}
	if w := d.check().warning; strings.Contains(w, "deleted") {
		t.Errorf("while it is there: %s", w)
	}
	d.requiredFile = "raft.db"
	if w := d.check().warning; !strings.Contains(w, "raft.db was deleted") {
		t.Errorf("got %q", w)
	}
}

func TestUnwritableDiskWarning(t *testing.T) {
	d := diskMonitor{dir: t.TempDir()}
	// unlike a permission, this also stops root
	if err := os.Mkdir(filepath.Join(d.dir, diskCheckFile), 0o700); err != nil {
		t.Fatal(err)
	}
	if f := d.check(); !f.failed || !strings.Contains(f.warning, "cannot be written") {
		t.Errorf("got %+v", f)
	}
}
