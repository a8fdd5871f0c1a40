package raft

import (
	"errors"
	"path/filepath"
	"testing"

	"golang.org/x/sys/windows"
)

// S4: a backup program or virus scanner may lock any file while had starts. Reporting damage would make the
// administrator discard this node's state.
func TestLockedFileIsNotReportedAsDamage(t *testing.T) {
	c, _ := newThreeVoters(t)
	c.populate(40)
	n := c.leader()
	c.must(n.raft.raft.ReloadConfig(reloadTrailing(n.raft, 1)))
	c.must(n.raft.raft.Snapshot().Error())
	n.propose("behind the snapshot")
	c.stopAll()
	for _, name := range []string{StoreFile, "snapshots/*/meta.json", "snapshots/*/state.bin"} {
		files, err := filepath.Glob(filepath.Join(n.dir, name))
		if err != nil || len(files) != 1 {
			t.Fatal(name, files, err)
		}
		path, err := windows.UTF16PtrFromString(files[0])
		c.must(err)
		h, err := windows.CreateFile(path, windows.GENERIC_READ, 0, nil, windows.OPEN_EXISTING, 0, 0)
		c.must(err)
		_, err = ReadDiskState(n.dir)
		if !errors.Is(err, ErrStorage) || errors.Is(err, ErrDamaged) {
			t.Errorf("%s is in use: %v", name, err)
		}
		c.must(windows.CloseHandle(h))
	}
	if _, err := ReadDiskState(n.dir); err != nil {
		t.Error(err)
	}
}
