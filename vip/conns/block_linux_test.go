//go:build integration

package conns

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
	"hacluster/vip/viptest"
)

func TestBlockedRequestsWaitAndArriveAfterwards(t *testing.T) {
	t.Parallel()
	w := newGuardedFixture(t)
	viptest.Must(t, w.m1.OpenUntil(w.Addrs(), viptest.FromNow(time.Minute)))
	const brief = 300 * time.Millisecond

	for _, a := range w.Addrs() {
		open, err := w.Connect(w.Client, a, time.Minute)
		viptest.Must(t, err)
		port := netip.MustParseAddrPort(open.RemoteAddr().String())

		// The end of one block must not end another.
		unblockOther, err := w.m1.BlockRequests([]netip.AddrPort{netip.AddrPortFrom(a, port.Port()+1)})
		viptest.Must(t, err)
		if !viptest.Echo(t, open, "before", time.Minute) {
			t.Errorf("%s: the block of another port stops requests", a)
		}
		unblock, err := w.m1.BlockRequests([]netip.AddrPort{port})
		viptest.Must(t, err)
		viptest.Must(t, unblockOther())

		if viptest.Echo(t, open, "during", brief) || w.CanConnect(w.Client, a, brief) {
			t.Errorf("%s: a request or a connection has passed", a)
		}
		if !w.CanConnect(w.N1, a, time.Minute) {
			t.Errorf("%s: the node itself cannot connect", a)
		}

		w.NFT(w.N1, "delete", "table", "inet", blockTable.Name)
		testutil.Eventually(t, "the table is restored", func() bool { return strings.Contains(w.NFT(w.N1, "list", "ruleset"), " . ") })

		viptest.Must(t, unblock())
		viptest.Must(t, open.SetDeadline(time.Now().Add(time.Minute)))
		if !viptest.Receives(open, "during") {
			t.Errorf("%s: the request that has waited is not answered", a)
		}
		if tables := w.NFT(w.N1, "list", "tables"); strings.Contains(tables, blockTable.Name) {
			t.Errorf("%s: the table is left: %s", a, tables)
		}
	}
}
