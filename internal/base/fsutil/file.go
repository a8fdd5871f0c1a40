// Package fsutil writes private files atomically, and provides file operations that tolerate briefly locked files and hung
// file systems.
//
// On Windows a file cannot be replaced while another process reads it, and cannot be read while a backup
// program or virus scanner has it open exclusively. The wrappers around package os retry there for up to one
// second.
package fsutil

import (
	"errors"
	"fmt"
	"os"
	"runtime"
)

// Rename is like os.Rename, but retries while the file is in use.
func Rename(from, to string) error { return RetryWhileInUse(func() error { return rename(from, to) }) }

// SyncDir makes a Rename in dir survive a power failure. A directory entry needs its own fsync(2), except on Windows,
// where Rename returns only when the new name is on disk.
func SyncDir(dir string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// ReadFile is like os.ReadFile, but retries while the file is in use.
func ReadFile(name string) (b []byte, err error) {
	err = RetryWhileInUse(func() error {
		b, err = os.ReadFile(name)
		return err
	})
	return b, err
}

// OpenFile is like os.OpenFile, but retries while the file is in use.
func OpenFile(name string, flag int, perm os.FileMode) (f *os.File, err error) {
	err = RetryWhileInUse(func() error {
		f, err = os.OpenFile(name, flag, perm)
		return err
	})
	return f, err
}

// OpenRegular is like os.Open, but retries while the file is in use and fails unless it is a regular file.
// Opening a named pipe would block forever, and opening a watchdog device would arm it. On Linux it also refuses the
// links of other users. Use it for configured paths, and package servicefs for the files of a known service.
func OpenRegular(name string) (f *os.File, err error) {
	err = RetryWhileInUse(func() error {
		f, err = openRegular(name)
		return err
	})
	return f, err
}

// checkRegular returns an error if f is a pipe, a device or a directory.
func checkRegular(f *os.File) error {
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return errors.Join(fmt.Errorf("%s is not a regular file", f.Name()), err)
	}
	return nil
}

// Remove is like os.Remove, but retries while the file is in use.
func Remove(name string) error { return RetryWhileInUse(func() error { return os.Remove(name) }) }
