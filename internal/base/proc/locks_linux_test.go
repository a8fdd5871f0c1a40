package proc

import (
	"os"
	"testing"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

func TestOnlyLockOnFileServerIsFound(t *testing.T) {
	original := remoteFileSystems
	t.Cleanup(func() { remoteFileSystems = original })
	mounts, err := procfs.GetMounts()
	if err != nil {
		t.Fatal(err)
	}
	var allTypes []string
	for _, m := range mounts {
		allTypes = append(allTypes, m.FSType)
	}
	file, err := os.CreateTemp(t.TempDir(), "lock")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()

	for _, c := range []struct {
		name    string
		lock    int16
		remote  []string
		isFound bool
	}{
		{"a remote lock", unix.F_WRLCK, allTypes, true},
		{"a local lock", unix.F_WRLCK, []string{"proc"}, false},
		{"a remote file that is only open", unix.F_UNLCK, allTypes, false},
	} {
		remoteFileSystems = c.remote
		if err := unix.FcntlFlock(file.Fd(), unix.F_SETLK, &unix.Flock_t{Type: c.lock}); err != nil {
			t.Fatal(err)
		}
		if dir := findRemoteLock(t.Context(), os.Getpid()); (dir != "") != c.isFound {
			t.Errorf("%s: found %q", c.name, dir)
		}
	}
}
