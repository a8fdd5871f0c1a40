//go:build !linux

package fence

import (
	"errors"
	"fmt"
	"os/exec"
)

// runAndKillDescendants refuses: the fence-agents package does not exist for Windows, and a program whose children cannot be ended
// with it must not be trusted with a power switch.
func runAndKillDescendants(*exec.Cmd, []string) error {
	return fmt.Errorf("fence agents run on Linux only: %w", errors.ErrUnsupported)
}
