package netutil

import (
	"net/netip"
	"slices"
	"testing"
)

func TestLocalAddressesIncludeLoopback(t *testing.T) {
	all, err := LocalAddresses()
	if err != nil || !slices.Contains(all, netip.MustParseAddr("127.0.0.1")) {
		t.Errorf("got %v, %v", all, err)
	}
}
