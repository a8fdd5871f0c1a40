package text

import "runtime"

// A System is the operating system for which advice is written.
type System string

// The operating systems on which a node can run.
const (
	Linux   System = "linux"
	Windows System = "windows"
)

// Local is the operating system of this program. Use it only for advice about this machine, because a cluster can
// have nodes of both systems.
const Local = System(runtime.GOOS)

// Choose returns the wording for the system. Every system other than Windows gets the wording for Linux.
func (s System) Choose(linux, windows string) string {
	if s == Windows {
		return windows
	}
	return linux
}
