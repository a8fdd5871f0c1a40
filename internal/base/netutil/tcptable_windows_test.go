package netutil

import (
	"net"
	"net/netip"
	"os"
	"slices"
	"testing"

	"golang.org/x/sys/windows"
)

func TestTCPTableShowsSocketsWithTheirProcess(t *testing.T) {
	for _, address := range []string{"127.0.0.1:0", "[::1]:0"} {
		t.Run(address, func(t *testing.T) {
			l, err := net.Listen("tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			server := netip.MustParseAddrPort(l.Addr().String())

			// These connections do not fit into the first buffer.
			var want []TCPSocket
			for range 350 {
				c, err := net.Dial("tcp", server.String())
				if err != nil {
					t.Fatal(err)
				}
				defer c.Close()
				accepted, err := l.Accept()
				if err != nil {
					t.Fatal(err)
				}
				defer accepted.Close()
				want = append(want, TCPSocket{netip.MustParseAddrPort(c.LocalAddr().String()), server, TCPEstablished, os.Getpid()})
			}

			all, err := ListTCPSockets()
			if own := ListenersOf(all, []int{os.Getpid()}); err != nil || !slices.Contains(own, server) {
				t.Errorf("the listeners %v lack %v (error: %v)", own, server, err)
			}
			for _, s := range want {
				if !slices.Contains(all, s) {
					t.Fatalf("the table lacks %+v", s)
				}
			}
		})
	}
}

func TestTCPTableShowsSocketsOfOtherAccounts(t *testing.T) {
	if windows.NewLazySystemDLL("ntdll.dll").NewProc("wine_get_version").Find() == nil {
		t.Skip("Wine has only one account, and no RPC endpoint mapper on port 135")
	}
	all, err := ListTCPSockets()
	if !slices.ContainsFunc(all, func(s TCPSocket) bool { return s.State == TCPListen && s.Local.Port() == 135 && s.PID != 0 }) {
		t.Errorf("the table lacks the process of the RPC endpoint mapper: %v (error: %v)", all, err)
	}
}
