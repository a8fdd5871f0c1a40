//go:build !linux && !windows

package tomcatlint

// running finds no Tomcats. Only the agent looks for them, and it does not run on this platform.
func running() []process { return nil }
