package fsutil

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/windows"
)

// Another handle holds the file exclusively for the first 100 ms of each operation.
func TestOperationsRetryWhileFileIsInUse(t *testing.T) {
	dir := t.TempDir()
	file, next := filepath.Join(dir, "file"), filepath.Join(dir, "next")
	path, err := windows.UTF16PtrFromString(file)
	if err := errors.Join(err, os.WriteFile(file, []byte("old"), 0o600),
		os.WriteFile(next, []byte("new"), 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, do := range []func() error{
		func() error { return Rename(next, file) },
		func() error {
			if b, err := ReadFile(file); string(b) != "new" {
				t.Errorf("read %q, %v", b, err)
			}
			return nil
		},
		func() error {
			f, err := OpenFile(file, os.O_RDWR, 0)
			return errors.Join(err, f.Close())
		},
		func() error { return Remove(file) },
	} {
		h, err := windows.CreateFile(path, windows.GENERIC_READ, 0, nil, windows.OPEN_EXISTING, 0, 0)
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(100*time.Millisecond, func() { windows.CloseHandle(h) })
		if err := do(); err != nil {
			t.Error(err)
		}
	}
}
