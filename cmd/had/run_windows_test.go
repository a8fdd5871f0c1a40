package main

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/windows"
)

// Backup or antivirus software may have had.toml open exclusively while the agent starts. An agent that exits
// with exitConfig is never restarted.
func TestSharingViolationIsNotConfigError(t *testing.T) {
	file := filepath.Join(t.TempDir(), "had.toml")
	run := func() error { return (&runCommand{config: file}).run(t.Context(), io.Discard, make(chan os.Signal)) }
	if err := run(); !errors.As(err, &configError{}) {
		t.Errorf("without the file: %v", err)
	}
	if err := os.WriteFile(file, []byte("a fault"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := run(); !errors.As(err, &configError{}) {
		t.Errorf("with a fault: %v", err)
	}
	path, err := windows.UTF16PtrFromString(file)
	if err != nil {
		t.Fatal(err)
	}
	h, err := windows.CreateFile(path, windows.GENERIC_READ, 0, nil, windows.OPEN_EXISTING, 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer windows.CloseHandle(h)
	if err := run(); err == nil || errors.As(err, &configError{}) {
		t.Errorf("in use by another program: %v", err)
	}
}
