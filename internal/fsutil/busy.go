// Package fsutil works with files that another program has open for a moment. On Windows a file cannot be replaced while
// somebody reads it, nor read while a program for backups or against viruses has it for itself.
package fsutil

import (
	"errors"
	"fmt"
	"os"
)

// Rename is os.Rename for such a file.
func Rename(from, to string) error { return retryWhileInUse(func() error { return rename(from, to) }) }

// ReadFile is os.ReadFile for such a file.
func ReadFile(name string) (b []byte, err error) {
	err = retryWhileInUse(func() error {
		b, err = os.ReadFile(name)
		return err
	})
	return b, err
}

// OpenFile is os.OpenFile for such a file.
func OpenFile(name string, flag int, perm os.FileMode) (f *os.File, err error) {
	err = retryWhileInUse(func() error {
		f, err = os.OpenFile(name, flag, perm)
		return err
	})
	return f, err
}

// OpenRegular is os.Open for such a file. It opens nothing but a regular file, because services can replace theirs: whoever
// opens a pipe waits for ever, and whoever opens a watchdog device arms it, and it resets the machine.
func OpenRegular(name string) (f *os.File, err error) {
	err = retryWhileInUse(func() error {
		f, err = openRegular(name)
		return err
	})
	return f, err
}

// checkRegular refuses a file that is a pipe, a device or a folder.
func checkRegular(f *os.File) error {
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return errors.Join(fmt.Errorf("%s is not a regular file", f.Name()), err)
	}
	return nil
}

// Remove is os.Remove for such a file.
func Remove(name string) error { return retryWhileInUse(func() error { return os.Remove(name) }) }
