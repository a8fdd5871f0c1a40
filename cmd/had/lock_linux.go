package main

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// lockFile opens or creates a file and locks it with flock(2). It returns errLocked if another process has
// the lock.
func lockFile(path string) (*os.File, error) {
	// Opening for writing would block while the file system is frozen for a snapshot.
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		f, err = os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	}
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			err = errLocked
		}
		return nil, err
	}
	return f, nil
}
