//go:build integration

package deploy

import (
	"os"
	"testing"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
)

// The web server runs as daemon, and owns the directory that is synced. It links to a file that only the service can read.
func TestSyncDisclosesNothingThroughALinkOfAnotherService(t *testing.T) {
	const daemon = 1
	for name, modes := range map[string][2]os.FileMode{"private file": {0o755, 0o640}, "private directory": {0o750, 0o644}} {
		t.Run(name, func(t *testing.T) {
			f := newSyncFixture(t)
			f.isListed, f.webUser, f.files = true, "daemon", servicefs.ForUser(servicefs.User{Name: "nobody"})
			group := Target{User: "nobody"}.account().GID
			f.write("conf/passwords", "secret")
			f.must(os.Chown(f.at("conf"), 0, group), os.Chmod(f.at("conf"), modes[0]),
				os.Chown(f.at("conf/passwords"), 0, group), os.Chmod(f.at("conf/passwords"), modes[1]),
				os.Chown(f.at("source"), daemon, daemon), os.Chown(f.at("receiver"), daemon, daemon))

			// Only the process that opens files as the service finds this path.
			_, err := f.files.Stat("/")
			f.must(err, os.Symlink("/proc/self/task/"+findHelper(t, f.files)+"/../../../.."+f.at("conf/passwords"), f.at("source/a.txt")))
			if !f.canRead("nobody", f.at("source/a.txt")) {
				t.Fatal("the link does not lead to the file")
			}

			if err := f.sync("a.txt"); f.canRead("daemon", f.at("receiver/a.txt")) {
				t.Errorf("the web server can read the passwords after the sync, which has returned %v", err)
			}
		})
	}
}

// findHelper returns the ID of the process that opens files for an FS.
func findHelper(t *testing.T, files servicefs.FS) string {
	self, err := files.Resolve("/proc/self")
	h, err := newHandle(self, err)
	if err != nil {
		t.Fatal(err)
	}
	defer h.close()
	path, _ := os.Readlink(h.path())
	return path[len("/proc/"):]
}

func TestAccountReadsAFileOnlyIfItOpensTheSameFile(t *testing.T) {
	f := newSyncFixture(t)
	targets := map[string]Target{"service": {User: "nobody"}}
	f.write("source/private/key", "key")
	f.must(os.Chmod(f.at("source/private/key"), 0o600))
	key, err := os.Stat(f.at("source/private/key"))
	f.must(err, os.Rename(f.at("source/private"), f.at("source/away")))

	for _, when := range []string{"the directory is renamed", "another file has the name"} {
		if hidden, err := findHidden(f.at("source/private/key"), key, targets); err == nil && len(hidden) == 0 {
			t.Errorf("%s, and the service counts as a reader", when)
		}
		f.write("source/private/key", "decoy")
	}
}

func TestSyncKeepsOutAServiceThatAnACLExcludes(t *testing.T) {
	f := newSyncFixture(t)
	f.must(fsutil.WriteACL(f.at("source/file"), []fsutil.ACLEntry{{Tag: fsutil.ACLOwner, Rights: 6}, {Tag: fsutil.ACLUser, ID: syncedServiceUID},
		{Tag: fsutil.ACLOwningGroup, Rights: 4}, {Tag: fsutil.ACLMask, Rights: 4}, {Tag: fsutil.ACLOthers, Rights: 4}}), f.sync("file"))
	if f.canRead("nobody", f.at("receiver/file")) {
		t.Error("the service can read the file")
	}
}

// The service owns the inner directory, but cannot reach it.
func TestSyncKeepsOutAnOwnerThatCannotReachTheFile(t *testing.T) {
	f := newSyncFixture(t)
	f.files = servicefs.ForWorkers(servicefs.User{Name: "nobody"})
	f.write("source/inner/file", "new")
	f.write("receiver/inner/file", "old")
	f.must(os.Chmod(f.at("source"), 0o700), os.Chown(f.at("source/inner"), syncedServiceUID, 0), os.Chmod(f.at("source/inner"), 0o700),
		os.Chown(f.at("receiver/inner"), syncedServiceUID, 0), os.Chown(f.at("receiver/inner/file"), syncedServiceUID, 0), f.sync("inner/file"))
	if f.canRead("nobody", f.at("receiver/inner/file")) {
		t.Error("the service can read the file")
	}
}
