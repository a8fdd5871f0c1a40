// This file warns before the disk of a node is full: the agent ends when it cannot store a decision, so its groups
// would move for a reason that nobody saw coming. It also says when the disk does not answer at all.

package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
)

const (
	diskCheckInterval = 10 * time.Second
	minFreeBytes      = 200 << 20 // bytes, or
	minFreeDivisor    = 20        // a part of the file system, whichever is less
	minFreeInodes     = 100       // files for which there is room: each start of a process needs one

	diskCheckFile    = "disk-check"
	diskWriteTimeout = 3 * time.Second // for one small write
)

// diskMonitor observes the file system of the data directory.
type diskMonitor struct {
	dir      string // required
	onChange func() // required: Warnings have changed
	// requiredFile is a file in Dir without which the next agent does not start. This one has it open. Empty: none.
	requiredFile string

	status atomic.Pointer[diskStatus]
}

// diskStatus is the result of one check. The zero value is that of a disk that works.
type diskStatus struct {
	warning string
	failed  bool
}

// failedDiskStatus is the finding about a disk that stores nothing; why is the first half of the sentence.
func failedDiskStatus(why string) diskStatus {
	return diskStatus{why + " nothing can be decided for this node", true}
}

// run asks at intervals. A disk that hangs stops only this loop.
func (d *diskMonitor) run(ctx context.Context) { d.runWith(ctx, d.check) }

func (d *diskMonitor) runWith(ctx context.Context, ask func() diskStatus) {
	for {
		asked := make(chan diskStatus, 1)
		go func() { asked <- ask() }() // cannot be interrupted, so nothing can join it
		hangs := time.After(diskWriteTimeout)
		for waits := true; waits; {
			select {
			case now := <-asked:
				waits = false
				d.setStatus(now)
			case <-hangs:
				d.setStatus(failedDiskStatus("the disk where " + d.dir + " is does not answer:"))
			case <-ctx.Done():
				return
			}
		}
		if !clock.Sleep(ctx, diskCheckInterval) {
			return
		}
	}
}

func (d *diskMonitor) setStatus(now diskStatus) {
	old := d.currentStatus()
	if d.status.Store(&now); (old.warning == "") != (now.warning == "") || old.failed != now.failed {
		d.onChange()
	}
}

func (d *diskMonitor) currentStatus() diskStatus { return *cmp.Or(d.status.Load(), &diskStatus{}) }

// check writes to the disk. In a quiet cluster nothing else writes, and the next decision may be the failover that
// needs this node.
func (d *diskMonitor) check() diskStatus {
	f, writeErr := os.Create(filepath.Join(d.dir, diskCheckFile))
	if writeErr == nil {
		_, err := f.WriteString("had writes this to find out whether the disk answers\n")
		writeErr = cmp.Or(err, f.Sync(), f.Close())
	}
	file := filepath.Join(d.dir, d.requiredFile)
	if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
		return diskStatus{warning: file + " was deleted, so had will not start there again: while one more voter may " +
			"fail, move its groups away, stop had, and run `hactl node rejoin`"}
	}
	if writeErr == nil || errors.Is(writeErr, syscall.ENOSPC) { // on a full disk the store has its reserve
		return diskStatus{warning: checkFreeSpace(d.dir)}
	}
	return failedDiskStatus(fmt.Sprintf("the disk cannot be written (%v); until it is repaired", writeErr))
}

// isDiskAlmostFull reports that hardly any room is left where dir is: had itself needs that.
func isDiskAlmostFull(dir string) bool {
	return checkFreeSpace(dir) != ""
}

func checkFreeSpace(dir string) string {
	free, total, files, err := diskSpace(dir)
	if err != nil {
		return ""
	}
	return freeSpaceWarning(dir, free, total, files)
}

// Warnings are what administrators must do about the disk.
func (d *diskMonitor) Warnings() []string {
	if w := d.currentStatus().warning; w != "" {
		return []string{w}
	}
	return nil
}

// hasFailed reports that the disk hangs, or refuses to be written.
func (d *diskMonitor) hasFailed() bool { return d.currentStatus().failed }

// freeSpaceWarning returns the warning for that many bytes, and files that can be made; empty: there is room.
func freeSpaceWarning(dir string, free, total, files uint64) string {
	if files < minFreeInodes {
		return fmt.Sprintf("%s: only %d more files can be made where %s is (`df -i`); delete some: without a file no "+
			"process of the cluster starts there", cluster.DiskFull, files, dir)
	}
	if free >= minFreeBytes || free >= total/minFreeDivisor {
		return ""
	}
	return fmt.Sprintf("%s: %d MB are free where %s is; free some space: the agent ends when it can store nothing, and "+
		"its groups move", cluster.DiskFull, free>>20, dir)
}
