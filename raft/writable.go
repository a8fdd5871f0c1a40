package raft

import (
	"errors"
	"fmt"
	"os"
)

// testWriteSize is the free space that CheckWritable requires. A log entry needs a few pages.
const testWriteSize = 256 << 10

// CheckWritable writes and removes a 256 KiB file in dir, and releases the reserve if necessary. It returns
// an error that wraps ErrStorage if the disk is full, read-only or broken.
func CheckWritable(dir string) error {
	err := writeTestFile(dir)
	if err != nil && isDiskFull(err) && releaseReserve(dir) {
		err = writeTestFile(dir)
	}
	return err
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
		return fmt.Errorf("%w: %s cannot be written: %w (free some space, or fix the disk)", ErrStorage, dir, err)
	}
	return nil
}
