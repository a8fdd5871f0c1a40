package vip

import (
	"net/netip"
	"testing"
	"time"

	"hacluster/vip/viptest"
)

func TestRemovalIsReadBack(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	other := w.open(w.N1)
	add := func() error { return other.Add(w.v4, time.Minute) }
	viptest.ExpectReadBack(t, add, func() error { return w.m1.Remove(w.v4) }, "still there")
	viptest.ExpectReadBack(t, add, func() error {
		_, err := w.m1.Sweep(func(netip.Prefix) bool { return false })
		return err
	}, "still there")
}
