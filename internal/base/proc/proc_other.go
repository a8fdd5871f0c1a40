//go:build !linux && !windows

package proc

import (
	"errors"
	"fmt"
	"os/exec"
	"runtime"
)

// The agent runs only on Linux and Windows. These declarations let hactl build for other systems.

// ID identifies one process.
type ID struct {
	PID   int
	Start uint64
}

// Run returns an error that wraps errors.ErrUnsupported.
func Run(cmd *exec.Cmd) error {
	return fmt.Errorf("running %s on %s: %w", cmd.Path, runtime.GOOS, errors.ErrUnsupported)
}

// Environment returns the minimal environment for programs that had runs.
func Environment() []string { return []string{"PATH=" + SearchPath} }

// WithNormalPriority calls start. The priority of this process is never raised on this system.
func WithNormalPriority(start func() error) error { return start() }
