//go:build integration

package deploy

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"hacluster/internal/app/drift"
	"hacluster/internal/core/cluster"
)

const day = 24 * time.Hour

// syncLarge syncs a version of a file that is too large to be a setting.
func (f syncFixture) syncLarge(version string) {
	f.write("source/file", strings.Repeat(version, 2<<20))
	f.must(f.sync("file"))

	// The clock of a file system is too coarse to order syncs that follow each other directly.
	uploads, _ := os.ReadDir(f.store.keptPath(""))
	for _, upload := range uploads {
		dir := f.store.keptPath(upload.Name()) + "/" + replacedDir
		info, err := os.Stat(dir)
		f.must(err)
		f.must(os.Chtimes(dir, time.Time{}, info.ModTime().Add(-time.Minute)))
	}
}

// expectKept prunes the store at a later time, on a disk of which a percentage is free.
func (f syncFixture) expectKept(after time.Duration, freePercent int64, want string) {
	f.Helper()
	defer func(previous func(string) (int64, int64, error)) { measureDisk = previous }(measureDisk)
	measureDisk = func(string) (free, total int64, err error) { return freePercent << 30, 100 << 30, nil }
	f.must(f.store.Prune(cluster.State{}, time.Now().Add(after)))
	if got := f.listKept(); got != want {
		f.Errorf("after %s with %d%% free, the kept versions are %q, want %q", after, freePercent, got, want)
	}
}

func TestEarlierLargeFilesStayForAWeekWhileThereIsRoom(t *testing.T) {
	f := newSyncFixture(t)
	f.write("receiver/file", "1")
	for _, version := range []string{"2", "3", "4"} {
		f.syncLarge(version)
	}
	f.expectKept(6*day, 21, "123")
	f.expectKept(8*day, 21, "13")

	f.syncLarge("5")
	f.expectKept(0, 19, "14")
	f.expectKept(29*day, 1, "14")
	f.expectKept(0, 0, "1")
}

func TestCommandDoesNotDisplaceItsFirstCopy(t *testing.T) {
	f := newSyncFixture(t)
	f.write("receiver/file", strings.Repeat("1", 2<<20))
	f.syncLarge("2")
	f.isFollowUp = true
	f.syncLarge("3")
	f.expectKept(8*day, 1, "12")

	f.isFollowUp = false
	f.syncLarge("4")
	f.expectKept(8*day, 1, "3")
}

func TestDeploymentKeepsTheOwnKeyOfAMember(t *testing.T) {
	f := newFixture(t)
	f.job.Target.Compared = []drift.Files{{Except: []string{f.at("base/conf/key.pem")}}}
	f.job.Target.Paths = []string{f.at("base/conf")}
	f.upload("key.pem", f.at("etc/key.pem"), "new")
	f.must(f.run(Seal))
	if detail := f.result.Details[0]; !detail.IsExcluded || !detail.KeepsFiles {
		t.Errorf("the check has found %+v", detail)
	}

	// The next deployment removes the upload, with what a rollback would have restored.
	f.must(f.run(Install), f.run(Install), f.store.Prune(cluster.State{}, time.Now().Add(29*day)))
	if kept, _ := os.ReadFile(f.store.keptPath(testUpload) + "/" + replacedDir + f.at("etc/key.pem")); string(kept) != "old" {
		t.Errorf("the kept key is %q", kept)
	}
}

func TestSyncThatChangesNothingDisplacesNoCopy(t *testing.T) {
	f := newSyncFixture(t)
	f.write("receiver/file", strings.Repeat("1", 2<<20))
	f.syncLarge("2")
	f.syncLarge("2")
	f.expectKept(0, 19, "1")

	f.write("source/file", strings.Repeat("3", 2<<20))
	f.must(f.sync("file", RestoreSync))
	f.expectKept(8*day, 19, "12")
}

// The sync may still be rolled back.
func TestRunningSyncDisplacesNoCopy(t *testing.T) {
	f := newSyncFixture(t)
	f.write("receiver/file", strings.Repeat("1", 2<<20))
	f.syncLarge("2")
	f.syncLarge("3")
	copies, err := f.store.listLargeCopies("")
	f.must(err)
	running := filepath.Base(strings.TrimSuffix(copies[0].path, "/"+replacedDir+f.at("receiver/file")))
	f.must(f.store.pruneLargeFiles(running, time.Now().Add(8*day)))
	if got := f.listKept(); got != "12" {
		t.Errorf("the kept versions are %q", got)
	}
}
