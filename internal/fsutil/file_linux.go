package fsutil

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// retryWhileInUse calls do once, because open files do not block other operations on Linux.
func retryWhileInUse(do func() error) error { return do() }

func rename(from, to string) error { return os.Rename(from, to) }

func openRegular(name string) (*os.File, error) {
	handle, err := os.OpenFile(name, unix.O_PATH, 0) // O_PATH resolves the name without opening the file.
	if err != nil {
		return nil, err
	}
	defer handle.Close()
	if err := checkRegular(handle); err != nil {
		return nil, err
	}
	f, err := os.Open(fmt.Sprintf("/proc/self/fd/%d", handle.Fd()))
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", name, errors.Unwrap(err))
	}
	return f, nil
}
