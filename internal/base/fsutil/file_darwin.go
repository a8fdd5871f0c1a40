package fsutil

import (
	"errors"
	"os"
	"syscall"
)

// RetryWhileInUse calls do once, because open files do not block other operations on macOS.
func RetryWhileInUse(do func() error) error { return do() }

func rename(from, to string) error { return os.Rename(from, to) }

func openRegular(name string) (*os.File, error) {
	f, err := os.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0) // A named pipe must not block the call.
	if err != nil {
		return nil, err
	}
	if err := checkRegular(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
