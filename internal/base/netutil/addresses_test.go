package netutil

import (
	"net/netip"
	"slices"
	"testing"
)

func TestMissingAddresses(t *testing.T) {
	lost := netip.MustParseAddr("192.0.2.1") // reserved for documentation (RFC 5737)
	all := []netip.Addr{netip.MustParseAddr("127.0.0.1"), lost, netip.MustParseAddr("127.0.42.1")}
	if got := MissingAddresses(all); !slices.Equal(got, []netip.Addr{lost}) {
		t.Error(got)
	}
}
