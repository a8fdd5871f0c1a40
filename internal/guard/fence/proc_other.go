//go:build !linux

package fence

import (
	"errors"
	"fmt"
	"os/exec"
)

// runAndKillDescendants always fails. The fence-agents package exists only for Linux, and a program whose
// descendants cannot be killed must not control a power switch.
func runAndKillDescendants(*exec.Cmd, []string) error {
	return fmt.Errorf("fence agents run only on Linux: %w", errors.ErrUnsupported)
}
