//go:build !linux

package lifecycle

// findSupervisor returns 0. The Windows service always keeps its files open, so it is detected by their lock.
func findSupervisor(string) (pid int) { return 0 }
