package agent

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident/incidenttest"
)

func TestHungDiskWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		changes, answer := 0, make(chan diskStatus)
		d := diskMonitor{dir: "/data", onChange: func() { changes++ }}
		done := make(chan struct{})
		go func() { defer close(done); d.runWith(ctx, func() diskStatus { return <-answer }) }()
		time.Sleep(2 * diskWriteTimeout)
		if w := incidenttest.Lines(t, d.Conditions()); len(w) != 1 || !strings.Contains(w[0], "/data did not finish") || !d.hasFailed() {
			t.Errorf("while it hangs: %q", w)
		}
		answer <- diskStatus{}
		synctest.Wait()
		if w := incidenttest.Lines(t, d.Conditions()); len(w) != 0 || changes != 2 || d.hasFailed() {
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
		"a large disk":                    {150 * mb, 1000000 * mb, minFreeInodes, "/data has less than 200 MB"},
		"a small disk with room":          {3 * mb, 40 * mb, minFreeInodes, ""},
		"a small disk":                    {mb, 40 * mb, minFreeInodes, "less than 50 MB"},
		"a disk of which nothing is left": {0, 40 * mb, minFreeInodes, "less than 50 MB"},
		"a disk with many small files": {900 * mb, 1000 * mb, minFreeInodes - 1,
			"/data has fewer than 100 free inodes"},
	} {
		var d diskMonitor
		d.status.Store(new(freeSpaceStatus("/data", c.free, c.total, c.files)))
		got := incidenttest.Text(t, d.Conditions())
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
	if free, total, files, err := diskSpace(t.TempDir()); err != nil || total == 0 || free > total || files == 0 {
		t.Errorf("%d of %d bytes, %d files, %v", free, total, files, err)
	}
}

// Each change of a condition is written to the Raft log, which is on the disk that is filling up.
func TestSmallChangeOfFreeSpaceKeepsCondition(t *testing.T) {
	before, after := freeSpaceStatus("/data", 140<<20, 1<<40, 1000), freeSpaceStatus("/data", 110<<20, 1<<40, 1000)
	if !before.problem.Equal(after.problem) {
		t.Errorf("%+v changed to %+v", before, after)
	}
}

// The agent keeps using the open file, so nothing else would reveal the deletion before the next start.
func TestDeletedStoreWarning(t *testing.T) {
	d := diskMonitor{dir: t.TempDir(), requiredFile: diskCheckFile}
	if c := d.check().problem; c.Code == catalog.DataFileDeleted {
		t.Errorf("while the file exists: %+v", c)
	}
	d.requiredFile = "raft.db"
	if c := d.check().problem; c.Code != catalog.DataFileDeleted || filepath.Base(c.Args["file"]) != "raft.db" {
		t.Errorf("got %+v", c)
	}
}

func TestUnwritableDiskWarning(t *testing.T) {
	d := diskMonitor{dir: t.TempDir()}
	// unlike a permission, this also stops root
	if err := os.Mkdir(filepath.Join(d.dir, diskCheckFile), 0o700); err != nil {
		t.Fatal(err)
	}
	if f := d.check(); f.problem.Code != catalog.DiskFailing || f.problem.Args["error"] == "" {
		t.Errorf("got %+v", f)
	}
}
