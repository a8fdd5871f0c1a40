package transport

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

// Behind a link with a small MTU, a node would otherwise exchange heartbeats but receive no Raft entries.
func TestSegmentSizeFitsMinimumMTU(t *testing.T) {
	w := newFixture(t)
	m, addr := w.listen(Config{Credentials: w.creds("n1")})
	accepted := m.Listener(ALPNLease)
	near, err := w.dialer("n2", addr).Dial(t.Context(), "n1", ALPNLease)
	if err != nil {
		t.Fatal(err)
	}
	defer near.Close()
	far, err := accepted.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	for name, c := range map[string]net.Conn{"the caller": near, "the called": far} {
		raw, err := c.(*Conn).raw.(*net.TCPConn).SyscallConn()
		if err != nil {
			t.Fatal(err)
		}
		size := 0
		if cerr := raw.Control(func(fd uintptr) {
			size, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG)
		}); cerr != nil || err != nil {
			t.Fatal(cerr, err)
		}
		if size > 1220 {
			t.Errorf("%s sends up to %d bytes in a packet", name, size)
		}
	}
}
