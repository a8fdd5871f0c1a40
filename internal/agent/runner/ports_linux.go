package runner

import (
	"net/netip"

	"hacluster/internal/base/proc"
)

// listenersOf returns the addresses on which a process listens, as far as they can be read.
func listenersOf(pid int) []netip.AddrPort {
	found, _ := proc.ListenersOf(pid)
	return found
}
