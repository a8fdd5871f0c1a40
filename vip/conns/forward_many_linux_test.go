package conns

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/nftables"

	"hacluster/internal/testutil"
	"hacluster/vip/viptest"
)

// A busy server has more connections than fit into one netlink message, and a VIP may move back while they
// are open.
func TestDrainWithManyConnections(t *testing.T) {
	t.Parallel()
	d := newDrainFixture(t)
	d.switchOver()
	const many = 10000
	for _, a := range d.Addrs() {
		l := drainTableFor(a)
		for i, s := range []*nftables.Set{l.forwardedConns, l.localConns} {
			var all []nftables.SetElement
			for n := range uint32(many) {
				key := slices.Concat(d.peers[0][a].Address.AsSlice(), a.AsSlice(), binary.BigEndian.AppendUint32(nil, n))
				all = append(all, nftables.SetElement{Key: key, Timeout: time.Hour})
			}
			for some := range slices.Chunk(all, 1000) {
				viptest.Must(t, d.m[i].rules.Change(func(c *nftables.Conn) error { return c.SetAddElements(s, some) }))
			}
		}
	}
	begun := time.Now()
	for _, a := range d.Addrs() {
		viptest.Must(t, d.m[1].DrainTo(a, d.peers[1][a], d.peers[0][a], drainTime))
		viptest.Must(t, d.m[0].TakeFrom(a, d.peers[1][a], drainTime))
		viptest.Must(t, d.m[0].DrainTo(a, d.peers[0][a], d.peers[1][a], drainTime))
		viptest.Must(t, d.m[1].TakeFrom(a, d.peers[0][a], drainTime))
	}
	for _, m := range d.m {
		for _, a := range []netip.Addr{d.v4.Address.Addr(), d.v6.Address.Addr()} {
			viptest.Must(t, m.EndDrain(a))
		}
		if left, err := m.Drains(); err != nil || len(left) > 0 {
			t.Errorf("left %v, %v", left, err)
		}
	}
	t.Log("took", time.Since(begun))
}

// Open connections are tracked for longer than any drain. Closed ones must expire sooner, or a busy server
// would fill the set.
func TestClosedConnectionExpiresSooner(t *testing.T) {
	t.Parallel()
	d := newDrainFixture(t)
	d.switchOver()
	for _, a := range d.Addrs() {
		c, err := d.dial(a)
		viptest.Must(t, err)
		left := func() time.Duration {
			noted, err := d.m[1].rules.Elements(drainTableFor(a).localConns)
			viptest.Must(t, err)
			if len(noted) != 1 {
				t.Fatalf("%s: %d connections are noted, want one", a, len(noted))
			}
			return noted[0].Expires
		}
		if got := left(); got <= MaxDrainTime {
			t.Errorf("%s: an open connection is forgotten in %v", a, got)
		}
		c.Close()
		testutil.EventuallyWithin(t, 5*time.Second, "its end is noted", func() bool { return left() <= closedConnTimeout })
	}
}
