//go:build release

package lab

import (
	"net/netip"
	"slices"
	"testing"
	"time"
)

func TestObserverDetectsDuplicateVIP(t *testing.T) {
	l := newLab(t, Options{Client: true})
	vip := l.VIP(0)
	n1, n2 := l.Node("n1"), l.Node("n2")
	ob, err := l.Observe(ObserveOptions{Addrs: []netip.Addr{vip.Addr()}})
	if err != nil {
		t.Fatal(err)
	}
	const want = 120 * time.Millisecond
	start := time.Now()
	must(t, n1.AddAddr(vip))
	beforeAdd := time.Now()
	must(t, n2.AddAddr(vip))
	afterAdd := time.Now()
	<-time.After(want)
	shortest := time.Since(afterAdd)
	must(t, n1.DelAddr(vip))
	longest := time.Since(beforeAdd)
	r, err := ob.Report(start)
	must(t, err)
	tolerance := 5*time.Millisecond + r.LongestGap
	if r.TotalOverlap < shortest-tolerance || r.TotalOverlap > longest+tolerance {
		t.Errorf("overlap of %s to %s reported as %s (longest gap %s)", shortest, longest, r.TotalOverlap, r.LongestGap)
	}
	if len(r.Overlaps) != 1 || !slices.Equal(r.Overlaps[0].Nodes, []string{"n1", "n2"}) {
		t.Errorf("overlaps %+v", r.Overlaps)
	}
	// An address on an unreachable node does not count as an overlap.
	for name, f := range map[string]struct{ inject, undo func() error }{
		"silence": {func() error { return n2.Silence() }, func() error { return n2.Unsilence() }},
		"cable":   {func() error { return n2.CableOut() }, func() error { return n2.CableIn() }},
	} {
		must(t, f.inject())
		mark := time.Now()
		must(t, n1.AddAddr(vip))
		<-time.After(20 * time.Millisecond)
		must(t, n1.DelAddr(vip))
		r, err := ob.Report(mark)
		must(t, err)
		if r.TotalOverlap != 0 {
			t.Errorf("%s: overlap %s", name, r.TotalOverlap)
		}
		must(t, f.undo())
	}
	must(t, n2.PowerCut())
	mark := time.Now()
	must(t, n1.AddAddr(vip))
	must(t, n2.PowerOn())
	r, err = ob.Report(mark)
	must(t, err)
	if r.TotalOverlap != 0 {
		t.Errorf("power cut: overlap %s: %+v", r.TotalOverlap, r.Timeline)
	}
}
