package conns

import (
	"net"
	"net/netip"
	"slices"
	"testing"
)

func TestAcceptedListsClientsOfAddress(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()

	conn := Conn{Local: netip.MustParseAddrPort(l.Addr().String()), Remote: netip.MustParseAddrPort(client.LocalAddr().String())}
	for addr, want := range map[netip.Addr]bool{conn.Local.Addr(): true, conn.Local.Addr().Next(): false} {
		if all, err := new(Table).Accepted([]netip.Addr{addr}); err != nil || slices.Contains(all, conn) != want {
			t.Errorf("connections to %v: %v (error: %v)", addr, all, err)
		}
	}
}
