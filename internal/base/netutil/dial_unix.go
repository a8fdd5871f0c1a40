//go:build !windows

package netutil

import "syscall"

// FailFastIfLocal is a Control function for net.Dialer. It does nothing, because Unix reports a refused connection
// immediately.
func FailFastIfLocal(_, _ string, _ syscall.RawConn) error { return nil }
