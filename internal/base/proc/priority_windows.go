package proc

import (
	"fmt"

	"golang.org/x/sys/windows"
)

// RaisePriority moves this process to the high priority class, so that an overloaded but healthy node still
// renews its leases in time. The real-time class is never used.
func RaisePriority(bool) error {
	if err := windows.SetPriorityClass(windows.CurrentProcess(), windows.HIGH_PRIORITY_CLASS); err != nil {
		return fmt.Errorf("setting the priority class: %w", err)
	}
	return nil
}

// WithNormalPriority calls start. On Windows, child processes do not inherit the high priority class.
func WithNormalPriority(start func() error) error { return start() }
