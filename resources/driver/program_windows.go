package driver

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/windows"

	"hacluster/internal/base/proc"
)

// lookPath finds a program in the PATH. The name may omit the extension.
func lookPath(name string) (string, error) {
	path, err := exec.LookPath(name)
	if errors.Is(err, exec.ErrNotFound) {
		return "", fmt.Errorf("program %q is not installed: %w", name, fs.ErrNotExist)
	}
	return path, err
}

// CheckPrograms returns why this node cannot execute one of the programs, or "" if it finds no problem.
func CheckPrograms(names ...string) string {
	for _, name := range names {
		if _, err := lookPath(name); err != nil {
			return fmt.Sprintf("program %s is not installed", name)
		}
	}
	return ""
}

// attributesForUser returns the process attributes and base environment for running a program with its own
// hidden console. The name must be empty, because programs always run as the agent's user on Windows.
func attributesForUser(name string) (*syscall.SysProcAttr, []string, error) {
	if name != "" {
		return nil, nil, fmt.Errorf("the key user is not supported on Windows; to run as %s, use a Windows service "+
			"with that account", name)
	}
	return &syscall.SysProcAttr{CreationFlags: windows.CREATE_NEW_CONSOLE, HideWindow: true}, proc.Environment(), nil
}

// parseStopSignal ignores the name, because programs are always stopped with Ctrl+C on Windows.
func parseStopSignal(string) (syscall.Signal, error) { return syscall.SIGTERM, nil }

func describeExit(st *os.ProcessState) string {
	return fmt.Sprintf("exit status %d", st.ExitCode())
}

func startInFamily(cmd *exec.Cmd, r *pidRecord) error { return r.Family().Start(cmd) }

// startIsolated starts a command that is killed with its descendants when its context is done. The caller
// must call release after cmd.Wait.
func startIsolated(cmd *exec.Cmd) (release func(), err error) { return proc.StartIsolated(cmd) }
