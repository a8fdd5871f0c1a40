package raft

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// On a full disk, this node could not take part in a failover. The store therefore keeps a reserve file, which it
// deletes when the disk is full. The freed space is normally enough for a copy of the store and thousands of entries.

const (
	reserveFile          = "reserve"
	reserveSize          = 8 << 20
	reserveCheckInterval = time.Minute // between attempts to recreate the file
)

// retryWithReserve calls write. If the disk is full, it deletes the reserve file in dir and calls write once more.
func retryWithReserve(dir string, write func() error) error {
	err := write()
	//safeguard:reserve-kept
	if !isDiskFull(err) {
		return err
	}
	if removeErr := os.Remove(filepath.Join(dir, reserveFile)); removeErr != nil {
		return err
	}
	return write()
}

// ensureReserve recreates a missing reserve file. It ignores errors, because the node also works without a
// reserve.
func (s *store) ensureReserve() {
	if s.readOnly || time.Since(s.reserveCheckedAt) < reserveCheckInterval {
		return
	}
	s.reserveCheckedAt = time.Now()
	path := filepath.Join(filepath.Dir(s.path), reserveFile)
	if _, err := os.Stat(path); err == nil {
		return
	}
	if err := allocate(path, reserveSize); err != nil {
		os.Remove(path)
	}
}

// testWriteSize is the free space that CheckWritable requires. A log entry needs a few pages.
const testWriteSize = 256 << 10

// CheckWritable writes and removes a 256 KiB file in dir, and releases the reserve if necessary. It returns
// an error that wraps ErrStorage if the disk is full, read-only or broken.
func CheckWritable(dir string) error {
	return retryWithReserve(dir, func() error { return writeTestFile(dir) })
}

func writeTestFile(dir string) (err error) {
	f, err := os.CreateTemp(dir, ".writable-*")
	if err != nil {
		return fmt.Errorf("%w: %s cannot be written: %w", ErrStorage, dir, err)
	}
	defer func() {
		if e := errors.Join(f.Close(), os.Remove(f.Name())); err == nil && e != nil {
			err = fmt.Errorf("%w: %s cannot be written: %w", ErrStorage, dir, e)
		}
	}()
	block := make([]byte, 64<<10)
	for range testWriteSize / len(block) {
		if _, err = f.Write(block); err != nil {
			break
		}
	}
	if err == nil {
		err = f.Sync()
	}
	if err != nil {
		return fmt.Errorf("%w: %s cannot be written: %w. Free some space, or repair the disk", ErrStorage, dir, err)
	}
	return nil
}
