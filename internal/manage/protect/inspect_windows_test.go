package protect

import (
	"net/netip"
	"slices"
	"testing"

	"hacluster/internal/base/netutil"
)

func TestDatabaseIsFoundInTCPTable(t *testing.T) {
	row := func(pid int, local, remote string) netutil.TCPSocket {
		return netutil.TCPSocket{PID: pid, State: netutil.TCPEstablished,
			Local: netip.MustParseAddrPort(local), Remote: netip.MustParseAddrPort(remote)}
	}
	r := Resource{Service: Service{Unit: "Tomcat10"}}
	new(Group).findDependencies(&r, listConnections([]netutil.TCPSocket{
		row(8, "10.0.0.11:50001", "10.0.0.9:1433"),
		row(12, "10.0.0.11:50002", "10.0.0.8:389"),
		row(8, "127.0.0.1:50000", "127.0.0.1:50003"),
		row(8, "127.0.0.1:50003", "127.0.0.1:50000"),
	}, map[int]string{8: r.Unit}))
	if !slices.Equal(r.Dependencies, []string{"10.0.0.9:1433"}) || len(r.OtherConnections) > 0 {
		t.Errorf("got the dependencies %v and the other connections %v", r.Dependencies, r.OtherConnections)
	}
}

func TestOnlyPortOfHTTPSysIsAssumed(t *testing.T) {
	for pid, want := range map[int]bool{systemPID: true, 8: false} {
		services := []Service{{Unit: "W3SVC"}}
		assignSystemPort(services, []netutil.TCPSocket{{PID: pid, State: netutil.TCPListen, Local: netip.MustParseAddrPort("0.0.0.0:80")}}, 80)
		if got := anyListensOn(services, 80); got != want {
			t.Errorf("port of process %d: got %t, want %t", pid, got, want)
		}
	}
}
