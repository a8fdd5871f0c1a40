package driver

import (
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"syscall"

	"golang.org/x/sys/windows"

	"hacluster/internal/proc"
)

// Find finds a program as Windows does: in its PATH, and without the extension.
func Find(name string) (string, error) {
	path, err := exec.LookPath(name)
	if errors.Is(err, exec.ErrNotFound) {
		return "", fmt.Errorf("program %q is not installed: %w", name, fs.ErrNotExist)
	}
	return path, err
}

// CheckPrograms says which of the programs this node cannot execute, and why; empty: nothing is known against any.
func CheckPrograms(names ...string) string {
	for _, name := range names {
		if _, err := Find(name); err != nil {
			return fmt.Sprintf("program %s is not installed", name)
		}
	}
	return ""
}

// Account returns the attributes of a process with an invisible console of its own, and a minimal environment. Windows
// starts it as the user of this process.
func Account(name string) (*syscall.SysProcAttr, []string, error) {
	if name != "" {
		return nil, nil, fmt.Errorf("the key user is for Linux: on Windows %s needs a service with this account", name)
	}
	return &syscall.SysProcAttr{CreationFlags: windows.CREATE_NEW_CONSOLE, HideWindow: true}, proc.Environment(), nil
}
