package raft

import (
	"errors"
	"fmt"
	"os"
)

// testWriteSize is the free space that CheckWritable requires. A log entry needs a few pages.
const room = 256 << 10

// CheckWritable writes and removes a 256 KiB file in dir, and releases the reserve if necessary. It returns
// an error that wraps ErrStorage if the disk is full, read-only or broken.
func Writable(dir string) error {
	err := writable(dir)
	if err != nil && diskFull(err) && spend(dir) {
		err = writable(dir)
	}
	return err
}

func writable(dir string) (err error) {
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
	for range room / len(block) {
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
