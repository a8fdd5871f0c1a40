//go:build !linux && !windows

package tomcatlint

// findTomcats finds no Tomcats. Only the agent looks for them, and it does not run on this platform.
func findTomcats([]Service) []process { return nil }
