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
	minFreeBytes      = 200 << 20 // a disk is almost full if it has less free space than this
	minFreeDivisor    = 20        // and also less than its size divided by this
	minFreeInodes     = 100       // each start of a process creates a file

	diskCheckFile    = "disk-check"
	diskWriteTimeout = 3 * time.Second // for one small write
)

// diskMonitor warns when the file system of the data directory is almost full, hangs or refuses writes. The
// agent stops when it cannot store a log entry, so without the warning its groups would fail over
// unexpectedly.
type diskMonitor struct {
	dir      string // the data directory
	onChange func() // called when a warning appears or disappears, or hasFailed changes
	// requiredFile optionally names a file in dir that the next agent needs in order to start. The running
	// agent has the file open, so it would not notice a deletion otherwise.
	requiredFile string

	status atomic.Pointer[diskStatus]
}

// diskStatus is the result of one check. The zero value describes a healthy disk.
type diskStatus struct {
	warning string
	failed  bool
}

// failedDiskStatus describes a disk that cannot store anything. why is the first half of the warning.
func failedDiskStatus(why string) diskStatus {
	return diskStatus{warning: why + " nothing can be decided for this node", failed: true}
}

// run checks the disk periodically until ctx is canceled. A hung disk blocks only this loop.
func (d *diskMonitor) run(ctx context.Context) { d.runWith(ctx, d.check) }

// runWith is run with a replaceable check, for tests.
func (d *diskMonitor) runWith(ctx context.Context, check func() diskStatus) {
	for {
		d.awaitCheck(ctx, check)
		if !clock.Sleep(ctx, diskCheckInterval) {
			return
		}
	}
}

// awaitCheck runs one check and records its result. While the check is overdue, the disk counts as failed.
func (d *diskMonitor) awaitCheck(ctx context.Context, check func() diskStatus) {
	result := make(chan diskStatus, 1)
	go func() { result <- check() }() // disk I/O cannot be interrupted, so shutdown does not wait for it
	overdue := time.After(diskWriteTimeout)
	for {
		select {
		case status := <-result:
			d.setStatus(status)
			return
		case <-overdue:
			d.setStatus(failedDiskStatus("the disk where " + d.dir + " is does not answer:"))
		case <-ctx.Done():
			return
		}
	}
}

func (d *diskMonitor) setStatus(status diskStatus) {
	old := d.currentStatus()
	d.status.Store(&status)
	hadWarning, hasWarning := old.warning != "", status.warning != ""
	if hadWarning != hasWarning || old.failed != status.failed {
		d.onChange()
	}
}

func (d *diskMonitor) currentStatus() diskStatus { return *cmp.Or(d.status.Load(), &diskStatus{}) }

// check writes a small file. In an idle cluster nothing else writes, so a broken disk would otherwise be
// noticed only during the next failover.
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
	if writeErr == nil || errors.Is(writeErr, syscall.ENOSPC) { // on a full disk the Raft store still has its reserve
		return diskStatus{warning: checkFreeSpace(d.dir)}
	}
	return failedDiskStatus(fmt.Sprintf("the disk cannot be written (%v); until it is repaired", writeErr))
}

// isDiskAlmostFull reports whether so little space is left in dir that it must be saved for the agent itself.
func isDiskAlmostFull(dir string) bool {
	return checkFreeSpace(dir) != ""
}

// checkFreeSpace returns the freeSpaceWarning for dir, or "" if the free space cannot be determined.
func checkFreeSpace(dir string) string {
	free, total, files, err := diskSpace(dir)
	if err != nil {
		return ""
	}
	return freeSpaceWarning(dir, free, total, files)
}

// Warnings returns the current warning about the disk, if there is one.
func (d *diskMonitor) Warnings() []string {
	if w := d.currentStatus().warning; w != "" {
		return []string{w}
	}
	return nil
}

// hasFailed reports whether the disk hangs or refuses writes.
func (d *diskMonitor) hasFailed() bool { return d.currentStatus().failed }

// freeSpaceWarning returns a warning if free bytes or inodes are running out, and an empty string otherwise.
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
