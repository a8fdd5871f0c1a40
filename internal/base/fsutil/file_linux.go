package fsutil

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// RetryWhileInUse calls do once, because open files do not block other operations on Linux.
func RetryWhileInUse(do func() error) error { return do() }

func rename(from, to string) error { return os.Rename(from, to) }

func openRegular(name string) (*os.File, error) {
	path, err := filepath.Abs(name)
	if err != nil {
		return nil, err
	}
	root, err := OpenAt(unix.AT_FDCWD, "/", unix.O_PATH)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: name, Err: err}
	}
	defer unix.Close(root)
	fd, err := Resolve(root, path, RefuseForeignLink)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: name, Err: err}
	}
	handle := os.NewFile(uintptr(fd), name)
	defer handle.Close()
	if err := checkRegular(handle); err != nil {
		return nil, err
	}

	// Without O_NONBLOCK, the owner of the file could delay the call with a lease (fcntl(2)).
	f, err := os.OpenFile(fmt.Sprintf("/proc/self/fd/%d", fd), os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", name, errors.Unwrap(err))
	}
	return f, nil
}
