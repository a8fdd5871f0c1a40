package protect

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/procfs"
)

func TestSocketsBelongToTheProcesses(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	self, err := procfs.Self()
	if err != nil {
		t.Fatal(err)
	}
	want := []netip.AddrPort{netip.MustParseAddrPort(listener.Addr().String())}
	if got, err := listenersOf(procfs.Procs{self}); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
	outgoing := Connection{Local: netip.MustParseAddrPort(conn.LocalAddr().String()), Remote: want[0], Unit: "self"}
	if got := listConnections(map[string]procfs.Procs{"self": {self}}); !slices.Contains(got, outgoing) {
		t.Errorf("%v is missing from %v", outgoing, got)
	}
	if got, err := listenersOf(nil); err != nil || len(got) > 0 {
		t.Errorf("without processes: got %v, %v", got, err)
	}
}

func TestParseCommands(t *testing.T) {
	const property = "{ path=/bin/true ; argv[]=/bin/true ; ignore_errors=no ; pid=0 }" +
		"{ path=/bin/sh ; argv[]=/bin/sh -c cd /srv ; docker run app ; ignore_errors=no ; pid=0 }"
	if got := parseCommands(property); len(got) != 2 || strings.Join(got[1], " ") != "/bin/sh -c cd /srv ; docker run app" {
		t.Errorf("got %q", got)
	}
}

func TestSimilarUnitIsSuggested(t *testing.T) {
	const installed = "apache2.service enabled enabled\ntomcat@.service disabled enabled\ntomcat10.service enabled enabled\n"
	for unit, want := range map[string]string{"tomcat": "tomcat10", "Tomcat10.service": "tomcat10", "apache": "apache2", "shop": ""} {
		if got := findSimilarUnit(unit, installed); got != want {
			t.Errorf("%s leads to %q", unit, got)
		}
	}
}
