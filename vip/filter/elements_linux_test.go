package filter

import (
	"net/netip"
	"testing"
)

func TestSummarizeAddrs(t *testing.T) {
	var all []netip.Addr
	for i := range 6 {
		all = append(all, netip.AddrFrom4([4]byte{198, 18, 0, byte(i)}))
	}
	if got := summarizeAddrs(all[:5]); got != "[198.18.0.0 198.18.0.1 198.18.0.2 198.18.0.3 198.18.0.4]" {
		t.Error(got)
	}
	if got := summarizeAddrs(all); got != "[198.18.0.0 198.18.0.1 198.18.0.2 198.18.0.3] and 2 more" {
		t.Error(got)
	}
}
