package filter

import (
	"net/netip"
	"testing"
	"time"

	"hacluster/vip/viptest"
)

// A node may have more addresses than fit into one message to the kernel.
func TestFilterWithThousandAddresses(t *testing.T) {
	t.Parallel()
	w := newGuardedFixture(t)
	var all []netip.Addr
	for i := range 500 {
		all = append(all, netip.AddrFrom4([4]byte{198, 19, byte(i / 250), byte(1 + i%250)}),
			netip.AddrFrom16([16]byte{0xfd, 0, 0, 0x19, 14: byte(i / 250), 15: byte(1 + i%250)}))
	}
	open := func() (n int) {
		entries, err := w.m1.Entries()
		viptest.Must(t, err)
		for _, e := range entries {
			if e.Alive {
				n++
			}
		}
		return n
	}
	viptest.Must(t, w.m1.Guard(all...))
	if entries, err := w.m1.Entries(); err != nil || len(entries) < len(all) || open() != 0 {
		t.Fatalf("%d are guarded, %d open: %v", len(entries), open(), err)
	}
	const first = 10 * time.Second
	viptest.Must(t, w.m1.OpenUntil(all, viptest.FromNow(first)))
	for range 2 {
		viptest.Must(t, w.m1.RenewUntil(all, viptest.FromNow(time.Minute)))
		if n := open(); n != len(all) {
			t.Fatalf("%d of %d are open", n, len(all))
		}
	}
	for _, family := range []familySets{inet4, inet6} { // two renewals must have written both sides for every address
		for _, s := range family.alive {
			left, err := w.m1.listSet(s)
			viptest.Must(t, err)
			for _, a := range all {
				if len(a.AsSlice()) == int(s.KeyType.Bytes) && left[a] <= first {
					t.Fatalf("%s: two renewals left %s with %v", s.Name, a, left[a])
				}
			}
		}
	}
	viptest.Must(t, w.m1.Shut(all...))
	if n := open(); n != 0 {
		t.Errorf("%d are open after they were shut", n)
	}
	viptest.Must(t, w.m1.Unguard(all...))
}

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
