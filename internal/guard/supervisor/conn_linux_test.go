package supervisor

import (
	"testing"

	"golang.org/x/sys/unix"
)

// connPair returns both ends of a new connection.
func connPair(t *testing.T) (local, remote messageConn) {
	t.Helper()
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.SetsockoptInt(fds[1], unix.SOL_SOCKET, unix.SO_SNDBUF, connBufferSize); err != nil {
		t.Fatal(err)
	}
	local, err = newSocket(fds[0])
	if err != nil {
		t.Fatal(err)
	}
	if remote, err = newSocket(fds[1]); err != nil {
		t.Fatal(err)
	}
	return local, remote
}
