package agent

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
)

const (
	diskCheckInterval = 10 * time.Second
	minFreeBytes      = 200 << 20 // a disk is almost full if it has less free space than this
	minFreeDivisor    = 20        // and also less than its size divided by this
	minFreeInodes     = 100       // each start of a process creates a file
	freeSpaceStepMB   = 50        // free space is reported in these steps, because each change is a Raft write

	diskCheckFile    = "disk-check"
	diskWriteTimeout = 3 * time.Second // for one small write
)

// diskMonitor warns when the file system of the data directory is almost full, hangs or refuses writes.
type diskMonitor struct {
	dir      string // the data directory
	onChange func() // called when the result of Conditions changes
	// requiredFile optionally names a file in dir that the next agent needs in order to start. The running
	// agent has the file open, so it would not notice a deletion otherwise.
	requiredFile string
	// storeError optionally returns why the Raft store cannot be written.
	storeError func() error

	status atomic.Pointer[diskStatus]
}

// diskStatus is the result of one check. The zero value describes a healthy disk.
type diskStatus struct{ problem incident.Condition }

// newDiskStatus describes a problem with the disk that holds dir.
func newDiskStatus(code catalog.Code, dir string, namesAndValues ...any) diskStatus {
	return diskStatus{incident.New(code, incident.Subject{}, append(namesAndValues, "directory", dir)...)}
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
			d.setStatus(newDiskStatus(catalog.DiskFailing, d.dir, "timeout", diskWriteTimeout))
		case <-ctx.Done():
			return
		}
	}
}

func (d *diskMonitor) setStatus(status diskStatus) {
	old := cmp.Or(d.status.Swap(&status), &diskStatus{})

	// On a full disk, the store can fail while the result of the check stays the same.
	if !old.problem.Equal(status.problem) || d.hasFailed() {
		d.onChange()
	}
}

// currentStatus returns the result of the latest check, unless the store has failed. The store needs more space than
// the test write, and may notice a failure earlier.
func (d *diskMonitor) currentStatus() diskStatus {
	if d.storeError != nil {
		if err := d.storeError(); err != nil {
			return newDiskStatus(catalog.DiskFailing, d.dir, "error", systemError(err))
		}
	}
	return *cmp.Or(d.status.Load(), &diskStatus{})
}

// systemError returns the error of the operating system in err, if there is one, without the name of an internal file.
func systemError(err error) error {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno
	}
	return err
}

// check writes a small file. In an idle cluster nothing else writes, so a broken disk would otherwise be
// noticed only during the next failover.
func (d *diskMonitor) check() diskStatus {
	f, writeErr := os.Create(filepath.Join(d.dir, diskCheckFile))
	if writeErr == nil {
		_, err := f.WriteString("had writes this file periodically to check that the disk works.\n")
		writeErr = cmp.Or(err, f.Sync(), f.Close())
	}
	file := filepath.Join(d.dir, d.requiredFile)
	if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
		return newDiskStatus(catalog.DataFileDeleted, d.dir, "file", file)
	}
	if writeErr == nil || errors.Is(writeErr, syscall.ENOSPC) { // on a full disk the Raft store still has its reserve
		return checkFreeSpace(d.dir)
	}
	return newDiskStatus(catalog.DiskFailing, d.dir, "error", systemError(writeErr))
}

// isDiskAlmostFull reports whether so little space is left in dir that it must be saved for the agent itself.
func isDiskAlmostFull(dir string) bool {
	return checkFreeSpace(dir).problem.Code == catalog.DiskAlmostFull
}

// checkFreeSpace returns the freeSpaceStatus of dir. A disk whose free space cannot be determined counts as healthy.
func checkFreeSpace(dir string) diskStatus {
	free, total, files, err := diskSpace(dir)
	if err != nil {
		return diskStatus{}
	}
	return freeSpaceStatus(dir, free, total, files)
}

// Conditions returns the current problem with the disk, if there is one.
func (d *diskMonitor) Conditions() []incident.Condition {
	if problem := d.currentStatus().problem; problem.Code != "" {
		return []incident.Condition{problem}
	}
	return nil
}

// hasFailed reports whether the disk hangs or refuses writes.
func (d *diskMonitor) hasFailed() bool { return d.currentStatus().problem.Code == catalog.DiskFailing }

// freeSpaceStatus reports a problem if the free bytes or inodes are running out.
func freeSpaceStatus(dir string, free, total, files uint64) diskStatus {
	if files < minFreeInodes {
		return newDiskStatus(catalog.DiskAlmostFull, dir, "free_inodes", minFreeInodes)
	}
	if free >= minFreeBytes || free >= total/minFreeDivisor {
		return diskStatus{}
	}
	nextStepMB := (free>>20/freeSpaceStepMB + 1) * freeSpaceStepMB
	return newDiskStatus(catalog.DiskAlmostFull, dir, "free_mb", nextStepMB)
}
