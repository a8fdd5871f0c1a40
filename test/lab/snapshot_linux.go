package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
)

// SnapshotDisk copies the disk of a systemd node, replacing its previous snapshot. The copy is what a power cut would
// leave. The node is frozen only while the latest changes are copied, so that a large disk causes no failover.
func (n *Node) SnapshotDisk() error {
	disk, snapshot := n.Path("os", "upper"), n.Path("os", "snapshot")
	if err := os.RemoveAll(snapshot); err != nil {
		return err
	}
	before := stampTree(disk)
	_ = copyTree(snapshot, disk) // Files may vanish meanwhile. The second copy reports lasting errors.

	if err := n.FreezeAll(); err != nil {
		return err
	}
	after := stampTree(disk)
	var err error
	for name := range stampTree(snapshot) {
		if stamp, existed := before[name]; !existed || stamp != after[name] {
			if removal := os.RemoveAll(filepath.Join(snapshot, name)); !errors.Is(removal, syscall.ENOTDIR) {
				err = errors.Join(err, removal)
			}
		}
	}
	return errors.Join(err, copyTree(snapshot, disk), n.ThawAll())
}

// A fileStamp changes when a file is modified or a directory is replaced.
type fileStamp struct {
	inode   uint64
	changed syscall.Timespec
}

// stampTree returns the stamps of everything that it can read in a directory, by relative path.
func stampTree(dir string) map[string]fileStamp {
	stamps := map[string]fileStamp{}
	_ = filepath.Walk(dir, func(name string, info os.FileInfo, err error) error {
		if err != nil {
			return nil
		}
		stat := info.Sys().(*syscall.Stat_t)
		stamp := fileStamp{inode: stat.Ino}
		if !info.IsDir() {
			stamp.changed = stat.Ctim
		}
		stamps[strings.TrimPrefix(name, dir)] = stamp
		return nil
	})
	return stamps
}

// RevertDisk cuts the power and restores the copy of SnapshotDisk. The node stays off. Files keep their modification
// times, but unlike with a hypervisor, they get new inode numbers and change times.
func (n *Node) RevertDisk() error {
	if err := n.PowerCut(); err != nil {
		return err
	}
	if err := os.RemoveAll(n.Path("os", "upper")); err != nil {
		return err
	}
	return copyTree(n.Path("os", "upper"), n.Path("os", "snapshot"))
}

// copyTree copies the files that the destination lacks. It uses cp because an overlay records removed files in device nodes
// and extended attributes.
func copyTree(destination, source string) error {
	out, err := exec.Command("cp", "--archive", "--update", "--no-target-directory", source, destination).CombinedOutput()
	if err != nil {
		return fmt.Errorf("copying %s: %w: %s", source, err, out)
	}
	return nil
}
